/* The table of named upstreams, each followed by its models and patterns. It is hidden if the application has named none. */

import { count, part, text } from "./say.js";
import { Table, allowBreaks, make, write, writeLines } from "./table.js";

const section = document.querySelector("#upstreams");

/* Each line of the table refers to its `upstream`, and has the figures of that upstream or of one of its parts. */
const linesOf = (upstream) => [upstream, ...upstream.parts].map((line) => ({ name: upstream.origin, ...line, upstream }));
const isPart = (line) => "throttle" in line;
const needsCare = (line) => line.level !== "well" || line.is_called === false;

function describeRequests({ requests, hits, outcomes }) {
  const others = Object.entries(outcomes).map(([outcome, value]) => `${count(value)} ${outcome}`);
  return `${count(requests, "request")} in the last five minutes: ${[count(hits, "hit"), ...others].join(", ")}`;
}

const facts = (line) => [
  isPart(line) ? (line.throttle ? `throttle ${line.throttle}` : "no request has fitted this pattern") : describeRequests(line),
  line.open !== null && `${count(line.open)} open`,
  line.quota_says && `quota left: ${line.quota_says}`,
].filter(Boolean).join(" · ");

const noteOf = (line) => [
  line.requests > 0 && `${count(line.requests, "request")}.`, line.reasons_say && `No hit: ${line.reasons_say}.`, line.advice,
].filter(Boolean).join(" ");

function writeName(line, cell) {
  write(cell, line.name);
  cell.className = isPart(line) ? "part" : "";
}

function writeState(line, cell) {
  write(cell, line.says);
  allowBreaks(cell);
  cell.className = `whole ${line.level === "bad" ? "bad" : needsCare(line) ? "care" : "soft"}`;
}

/* Returns a column. A part stays below its upstream in every sort order. */
const column = (title, order, cell, kind = "") => ({ title, kind, cell, order: (line) => order(line.upstream) });
const saying = (say) => (line, cell) => write(cell, say(line));
const hitRate = (line) => (isPart(line) ? "" : line.requests ? text(part(line.hits / line.requests)) : "–");

const table = new Table(section, {
  id: (line) => JSON.stringify([line.upstream.origin, line.name]),
  order: (line) => line.upstream.origin,
  then: (line) => `${line.upstream.origin}\0${isPart(line) ? line.name : ""}`,
  first: (line) => needsCare(line) || needsCare(line.upstream),
  note: noteOf,
  isCalm: () => true,
  empty: "",
  columns: [
    column("Upstream", (row) => row.origin, writeName),
    column("State", (row) => (needsCare(row) ? 0 : 1), writeState),
    column("From cache", (row) => (row.requests ? row.hits / row.requests : 2), saying(hitRate)),
    column("Open", (row) => -row.open, saying((line) => (line.open === null ? "–" : count(line.open)))),
    column("Quota left", (row) => row.quota_says, saying((line) => line.quota_says || "–"), "wide whole"),
  ],
  details: (opened) => {
    const element = make("p", { class: "facts" }, facts(opened));
    return { element, update: (line) => writeLines(element, facts(line)) };
  },
});

/* Shows the upstreams of a snapshot. */
export function showUpstreams({ upstreams }) {
  section.hidden = !upstreams.length;
  table.update(upstreams.flatMap(linesOf));
}
