/* The table "Memory and misses": what each function, view and cache stores and saves, and why it misses. */

import { ago, bytes, count, duration, part, text } from "./say.js";
import { Table, make, write, writeLines } from "./table.js";

const section = document.querySelector("#usage");
let rows = [];      // the rows of the latest snapshot

/* The causes of a miss, in the order of the bar. page.css gives each a colour. */
const CAUSES = {
  new: "new key", expired: "expired", evicted: "evicted", invalidated: "invalidated",
  code_changed: "code changed", not_shared: "not shared", not_stored: "not stored",
};

const nameOf = (row) => (row.kind === "other" ? "(all others)" : row.name || `${row.cache} (cache)`);
const missesOf = (row) => Object.values(row.misses).reduce((sum, misses) => sum + misses, 0);

/* Returns text such as "480 expired, 20 new key", with the most frequent cause first. */
function describeMisses(row) {
  const causes = Object.entries(row.misses).filter(([, misses]) => misses).sort(([, a], [, b]) => b - a);
  return causes.map(([cause, misses]) => `${count(misses)} ${CAUSES[cause] ?? cause}`).join(", ") || "none";
}

/* Draws the bar as one gradient, so that no element moves when the shares change. */
function showCauses(row, cell) {
  if (!cell.firstChild) cell.append(make("div", { class: "causes", role: "img" }));
  const bar = cell.firstChild, total = missesOf(row) || 1;
  let end = 0;
  const stops = Object.keys(CAUSES).map((cause) => `var(--${cause}) 0 ${(end += 100 * (row.misses[cause] ?? 0) / total).toFixed(1)}%`);
  bar.style.backgroundImage = `linear-gradient(to right, ${stops.join(", ")}, transparent 0)`;
  bar.title = `Misses: ${describeMisses(row)}`;
  bar.setAttribute("aria-label", bar.title);
}

const hitRate = (row) => (row.requests ? text(part(row.hits / row.requests)) : "–");
const LOSS_S = -0.001;      // a smaller loss is not shown
const netGain = ({ saved_seconds: saved }) =>
  (saved > 0 ? text(duration(saved)) : saved <= LOSS_S ? `−${text(duration(-saved))}` : "–");
const balance = (saved) =>
  (saved > 0 || saved <= LOSS_S) && `${text(duration(Math.abs(saved)))} ${saved > 0 ? "saved" : "lost"}`;

const KINDS = {
  cache: "the keys that the application sets or loads itself",
  other: "all functions, views and caches that have no row of their own",
};

/* Returns the parts of the requests. */
function describeRequests({ requests, hits, waited, errors, outcomes = {} }) {
  const ofOrigin = Object.entries(outcomes).map(([outcome, value]) => `${count(value)} ${outcome}`).join(", ");
  const others = ofOrigin || `${count(Math.max(requests - hits - errors, 0))} missed, ${count(errors)} raised`;
  return `${count(requests, "request")}: ${count(hits - waited)} stored, ${count(waited)} waited, ${others}`;
}

const listed = (counts = {}) => Object.entries(counts).map(([reason, value]) => `${reason} (${count(value)})`).join(", ");

const noteOf = (row) => [
  listed(row.unstored) && `Not stored: ${listed(row.unstored)}.`, listed(row.uncached) && `Not cached: ${listed(row.uncached)}.`, row.says,
].filter(Boolean).join(" ");

const facts = (row) => [
  KINDS[row.kind] ?? `${row.kind} in the cache ${row.cache}`,
  count(row.entries, "entry", "entries"), count(row.hits, "hit"), count(row.runs, "run"),
  row.requests > 0 && `${hitRate(row)} from cache`,
  row.requests > 0 && describeRequests(row),
  row.failure && `last failed with ${row.failure.exception}, ${ago(row.failure.ago_seconds)}`,
  balance(row.saved_seconds),
  ...Object.entries(row.added_seconds ?? {}).map(([calls, added]) => added >= -LOSS_S && `${text(duration(added))} added to ${calls}`),
  row.pays_from > 0 && (row.pays_from < 1 ? `breaks even at ${Math.ceil(100 * row.pays_from)} % hits` : "never breaks even"),
  `misses: ${describeMisses(row)}`,
  row.tables?.length > 0 && `tables: ${row.tables.join(", ")}`,
].filter(Boolean).join(" · ");

const table = new Table(section, {
  id: (row) => JSON.stringify([row.cache, row.name, row.kind]),
  first: (row) => Boolean(row.why || row.loss),
  note: noteOf,
  isCalm: (row) => !row.says || row.why === "uncached",
  empty: "No worker has reported a function or cache yet.",
  columns: [
    { title: "Name", cell: (row, cell) => write(cell, nameOf(row)), order: nameOf },
    { title: "Memory", cell: (row, cell) => write(cell, text(bytes(row.bytes))), order: (row) => -row.bytes },
    { title: "From cache", cell: (row, cell) => write(cell, hitRate(row)),
      order: (row) => (row.requests ? row.hits / row.requests : 2) },
    { title: "Net gain", kind: "wide", cell: (row, cell) => write(cell, netGain(row)), order: (row) => -row.saved_seconds },
    { title: "Misses", kind: "wide", cell: (row, cell) => write(cell, count(missesOf(row))), order: (row) => -missesOf(row) },
    { title: "Causes", kind: "word", cell: showCauses, order: (row) => row.why ?? "~" },
  ],
  details: (opened) => {
    const element = make("p", { class: "facts" }, facts(opened));
    return { element, update: (row) => writeLines(element, facts(row)) };
  },
});

section.append(make("ul", { class: "legend", "aria-label": "The colours of the causes" },
  ...Object.entries(CAUSES).map(([cause, words]) => {
    const colour = make("i");
    colour.style.background = `var(--${cause})`;
    return make("li", {}, colour, words);
  })));

/* Shows the rows of a snapshot. */
export function showUsage({ usage }) {
  rows = usage.filter((row) => row.bytes || row.requests || row.runs || missesOf(row));
  section.hidden = false;
  table.update(rows);
}

/* Returns the totals of a cache, which include its functions and views. */
export function describeCache(cache) {
  const total = (field) => rows.reduce((sum, row) => sum + (row.cache === cache ? row[field] : 0), 0);
  const memory = `${count(total("entries"), "entry", "entries")} in ${text(bytes(total("bytes")))}`;
  return [memory, balance(total("saved_seconds"))].filter(Boolean).join(" · ");
}
