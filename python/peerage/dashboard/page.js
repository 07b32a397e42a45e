/* The main module of the page. It shows the figures that polling.js gets from the application. */

import { get } from "./asking.js";
import { Chart } from "./charts.js";
import { poll } from "./polling.js";
import { ago, bytes, clock, count, duration, part, rate, span, text } from "./say.js";
import { showSchedules } from "./schedules.js";
import { showThrottles } from "./throttles.js";
import { showUncached } from "./uncached.js";
import { showUpstreams } from "./upstreams.js";
import { describeCache, showUsage } from "./usage.js";
import { Table, make, withCode, write, writeLines } from "./table.js";

const find = (selector) => document.querySelector(selector);

/* -- the last minutes -------------------------------------------------------------------------- */

const KEEP = Symbol("a step that says nothing new, as the longest run where nothing ran");
const NOW = 3;          // the number above a chart covers this many steps, so that it does not flicker

/* Returns the figures of some steps as those of one second. A ratio must be taken of these sums, because busy steps weigh more. */
function perSecond(steps, stepS) {
  if (!steps.length) return null;
  const mean = (field) => steps.reduce((sum, step) => sum + step[field], 0) / (steps.length * stepS);
  return {
    ...Object.fromEntries(["requests", "hits", "waited", "runs", "failed"].map((field) => [field, mean(field)])),
    longest: Math.max(...steps.map((step) => step.longest)), bytes: steps.at(-1).bytes,
  };
}

/* Holds the recent time steps of the fleet, or of one member, cache or function, and the charts that show them. */
class History {
  constructor(parameters, charts) {
    this.parameters = parameters;
    this.charts = charts;       // [{chart, value(step, its seconds)}]
    this.steps = [];
    this.last = 0;
    this.isAsking = false;
    this.rates = null;          // see showRates
    this.element = make("div", { class: "charts" }, ...charts.map(({ chart }) => chart.element));
  }

  /* Fetches the new steps. The last three are fetched again, because a worker may have reported them late.
     The charts are greyed out while that fails. */
  async update() {
    if (this.isAsking) return;
    this.isAsking = true;
    try {
      this.take(await get("history", { ...this.parameters, since: Math.max(0, this.last - 3) }));
    } catch {
      for (const { chart } of this.charts) chart.element.classList.add("outdated");
    }
    this.isAsking = false;
  }

  /* Returns whether the given steps follow the stored ones without a gap. */
  continues({ steps }) { return this.last > 0 && steps.length > 0 && steps[0][0] <= this.last + 1; }

  take(found) {
    const kept = this.steps.filter(([at]) => at < found.steps[0]?.[0]);
    this.steps = [...kept, ...found.steps].slice(-found.kept);
    this.last = this.steps.at(-1)?.[0] ?? 0;
    this.stepS = found.step_s;
    for (const { chart } of this.charts) chart.element.classList.remove("outdated");
    this.draw();
  }

  /* Takes the numbers above the charts from a row of the snapshot, so that they agree with the tables. */
  showRates(row) {
    this.rates = row?.requests === undefined ? null : { ...row, bytes: row.cache_bytes };
    this.draw();
  }

  draw() {
    const latest = this.rates ?? perSecond(this.steps.slice(-NOW).map(([, step]) => step).filter(Boolean), this.stepS);
    for (const { chart, value } of this.charts) {
      let before = null;
      const values = this.steps.map(([, step]) => {
        const now = step && value(step, this.stepS);
        return before = now === KEEP ? before : now;
      });
      const number = latest && value(latest, 1);
      chart.update(values, this.stepS, number === KEEP ? null : number);
    }
  }
}

const answered = ({ hits, waited }) => hits + waited;
const ratio = (a, b) => (b ? Math.min(1, a / b) : KEEP);
const requests = () => ({ chart: new Chart("Requests/s", rate), value: (step, s) => step.requests / s });
const fromCache = () => ({ chart: new Chart("From cache", part, 1), value: (step) => ratio(answered(step), step.requests) });
const runs = () => ({ chart: new Chart("Function runs/s", rate), value: (step, s) => step.runs / s });
const longest = () => ({ chart: new Chart("Longest run", duration), value: (step) => (step.runs ? step.longest : KEEP) });
const memory = () => ({ chart: new Chart("Memory", bytes), value: (step) => step.bytes });
const failures = () => ({ chart: new Chart("Failures/s", rate), value: (step, s) => step.failed / s });

const opened = new Set();       // the histories of open rows

function details(history, facts = () => "") {
  const line = make("p", { class: "facts" });
  const element = make("div", {}, line, history.element);
  opened.add(history);
  history.update();
  const update = (row) => {
    writeLines(line, facts(row));
    line.hidden = !line.textContent;
    if (!history.parameters.function) history.showRates(row);       // a function's row has the sums of five minutes
  };
  return { element, update };
}

/* -- the tables ------------------------------------------------------------------------------------ */

const TROUBLE = { busy: "care", silent: "bad", dead: "bad" };      // the colour of each state of a worker that needs attention
const known = new Map();        // the last two workers of each address, because one that has stalled or ended reports nothing
let hosts = new Set();

function number(say) {
  return (row, cell) => write(cell, row.requests === undefined ? "–" : say(row));
}

const workers = new Table(find("#workers"), {
  id: (row) => `${row.address} ${row.started}`,
  order: (row) => row.address.padStart(50),
  first: (row) => row.state in TROUBLE,
  empty: "No worker answers.",
  columns: [
    { title: "Worker", cell: (row, cell) => write(cell, row.address || "this worker"), order: (row) => row.address.padStart(50) },
    { title: "Process", kind: "word soft wide whole", isName: true, order: (row) => row.pid,
      cell: (row, cell) => write(cell, `${row.pid ?? "–"}${hosts.size > 1 && row.host ? ` on ${row.host}` : ""}`) },
    { title: "State", kind: "word", order: (row) => (row.state in TROUBLE ? 0 : 1),
      cell: (row, cell) => { write(cell, row.says); cell.className = `word ${TROUBLE[row.state] ?? "soft"}`; } },
    { title: "Up for", kind: "wide", order: (row) => row.started ?? 0,
      cell: (row, cell) => write(cell, row.started && !row.ended ? text(span(row.time - row.started)) : "–") },
    { title: "Keys", kind: "wide", cell: number((row) => text(part(row.owned_share))), order: (row) => -row.owned_share },
    { title: "Requests/s", cell: number((row) => text(rate(row.requests))), order: (row) => -row.requests },
    { title: "From cache", kind: "wide", cell: number((row) => (row.requests ? text(part(answered(row) / row.requests)) : "–")),
      order: (row) => answered(row) / row.requests },
    { title: "Runs/s", kind: "wide", cell: number((row) => text(rate(row.runs))), order: (row) => -row.runs },
    { title: "Memory", kind: "wide", cell: number((row) => text(bytes(row.cache_bytes))), order: (row) => -row.cache_bytes },
  ],
  details: (row) => details(
    new History({ member: row.address }, [requests(), fromCache(), runs(), memory()]),
    (now) => [
      now.says,
      now.host && `process ${now.pid} on ${now.host}`,
      now.entries !== undefined && `${count(now.entries, "entry", "entries")} in ${text(bytes(now.cache_bytes))} of ${text(bytes(now.cache_bytes_max))}`,
      now.evicted > 0 && `drops ${text(rate(now.evicted))} entries a second, because its memory is full`,
      now.under_replicated > 0 && `${count(now.under_replicated)} without a second replica`,
      now.evicted_sets > 0 && `${count(now.evicted_sets, "set value")} evicted`,
      now.sets_emptied > 0 && `${count(now.sets_emptied, "set value")} dropped after an absence`,
      now.repairs > 0 && `${count(now.repairs, "repair")}, of ${count(now.entries_repaired, "entry", "entries")}`,
      now.horizon_seconds > 0 && `horizon ${text(duration(now.horizon_seconds))}`,
      now.release && `peerage ${now.release}`,
    ].filter(Boolean).join(" · ")),
});

function bar(value, most, say) {
  return (row, cell) => {
    if (!cell.firstChild) cell.append(make("div", { class: "bar" }, make("i"), make("span")));
    const [line, words] = cell.firstChild.children;
    write(words, say(value(row)));
    line.style.setProperty("--part", most.of ? (value(row) / most.of).toFixed(3) : 0);
  };
}

const hitRatio = {
  title: "From cache", order: (row) => answered(row) / row.requests,
  cell: (row, cell) => write(cell, row.requests ? text(part(answered(row) / row.requests)) : "–"),
};

/* Returns the class and the time of a function's last failure, and the age of the stale results that hide it. */
function describeFailure({ failure }) {
  if (!failure) return "";
  const last = `Last failed with ${failure.exception}, ${ago(failure.ago_seconds)}.`;
  return failure.stale_seconds ? `${last} Callers get stale results that are up to ${text(duration(failure.stale_seconds))} old.` : last;
}

const slowest = { of: 0 }, busiest = { of: 0 };
const labelOf = (row) => row.label || row.name;
const slow = (row) => Math.max(row.mean, row.oldest);
const functions = new Table(find("#functions"), {
  id: (row) => `${row.cache} ${row.name}`,
  order: (row) => -slow(row),
  empty: "No cached function has run.",
  first: (row) => Boolean(row.failure),
  note: describeFailure,
  isCalm: (row) => !row.failing && !row.failure?.stale_seconds,
  columns: [
    { title: "Function", cell: (row, cell) => write(cell, labelOf(row)), order: labelOf },
    { title: "Takes", cell: bar(slow, slowest, (value) => text(duration(value))), order: (row) => -slow(row) },
    hitRatio,
    { title: "Waited", kind: "wide", order: (row) => -row.waited / (row.requests || 1),
      cell: (row, cell) => write(cell, row.waited ? text(part(row.waited / row.requests)) : "–") },
    { title: "Runs", kind: "wide", cell: (row, cell) => write(cell, count(row.runs)), order: (row) => -row.runs },
    { title: "Failed", order: (row) => -row.failed / (row.runs || 1),
      cell: (row, cell) => {
        write(cell, row.failed ? count(row.failed) : "–");
        cell.className = row.failing ? "bad" : "";
      } },
  ],
  details: (row) => details(
    new History({ cache: row.cache, function: row.name }, [runs(), longest(), failures()]),
    (now) => [
      `cache ${now.cache}`, now.requests > 0 && `${text(part(answered(now) / now.requests))} from cache`,
      now.longest > 0 && `longest run ${text(duration(now.longest))}`,
      now.running > 0 && `${count(now.running)} running, the first for ${text(duration(now.oldest))}`,
    ].filter(Boolean).join(" · ")),
});

const caches = new Table(find("#caches"), {
  id: (row) => row.name,
  order: (row) => -row.requests,
  empty: "No cache was used.",
  columns: [
    { title: "Cache", cell: (row, cell) => write(cell, row.name), order: (row) => row.name },
    { title: "Requests/s", cell: bar((row) => row.requests, busiest, (value) => text(rate(value))), order: (row) => -row.requests },
    hitRatio,
  ],
  details: (row) => details(
    new History({ cache: row.name }, [requests(), fromCache(), runs()]),
    (now) => describeCache(now.name)),
});

/* -- events and keys ---------------------------------------------------------------------------------- */

const list = find("#events ol");
let shownEvents = "";

function colour(event) {
  if (event.level >= 40 || event.text.endsWith(" is down")) return "bad";
  return event.level >= 30 ? "care" : "";
}

function showEvents(events) {
  const lines = JSON.stringify(events);
  if (lines === shownEvents) return;      // redrawing would clear the text that the reader has selected
  shownEvents = lines;
  list.replaceChildren(...events.map((event) => make("li", {},
    make("time", { datetime: new Date(event.time * 1000).toISOString() }, clock(event.time)),
    make("span", { class: colour(event) }, ...withCode(event.text)))));
}

function holder({ address, role, has, bytes, age_s, ttl_s }) {
  const value = has ? [count(bytes), text(duration(age_s)), ttl_s === null ? "never" : text(duration(ttl_s))] : ["none", "", ""];
  return make("tr", {}, ...[address, role || "copy", ...value].map((words) => make("td", {}, words)));
}

const holders = (workers) => make("table", {},
  make("thead", {}, make("tr", {}, ...["Worker", "Role", "Bytes", "Age", "Expires in"].map((title) => make("th", { scope: "col" }, title)))),
  make("tbody", {}, ...workers.map(holder)));

find("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  const found = find("#found");
  try {
    const key = await get("key", { key: find("#typed").value });
    found.replaceChildren(...(key.error ? [make("p", { class: "care" }, `${key.error}.`)] : [
      make("p", {}, ...withCode(key.would)),
      make("p", { class: "soft" }, key.key),
      ...(key.workers.length ? [holders(key.workers)] : []),
    ]));
  } catch (error) {
    found.replaceChildren(make("p", { class: "bad" }, `${error.message}.`));
  }
});

/* -- a snapshot ----------------------------------------------------------------------------------------- */

const fleet = new History({}, [requests(), fromCache(), runs(), memory()]);
find("#now").append(...fleet.charts.map(({ chart }) => chart.element));

/* Gives the workers that report nothing their host, process and start, so that each keeps its row. */
function recognize(members) {
  for (const { address, host, pid, started } of members.filter((row) => row.pid)) {
    const others = (known.get(address) ?? []).filter((old) => old.started !== started);
    known.set(address, [{ host, pid, started }, ...others].slice(0, 2));
  }
  return members.map((row) => {
    const successor = members.find((other) => other.address === row.address && !other.ended);
    const isIt = ({ started }) => (row.ended ? started <= row.ended && started !== successor?.started : started === row.started);
    return { ...row, ...known.get(row.address)?.find(isIt) };
  });
}

/* Says which time the counts of upstreams cover. A worker takes its counts along when it ends, so they fall at a reload. */
function showPeriod({ members, time, history: { kept, step_s: stepS } }) {
  const starts = members.filter((row) => row.started && !row.ended && row.role !== "guest").map((row) => row.started);
  const young = starts.filter((started) => time - started < kept * stepS);
  let words = "in the last five minutes";
  if (young.length && young.length < starts.length) words += ", but for those of workers that have ended";
  else if (young.length) words = `since the workers started at ${clock(Math.min(...young))}`;
  write(find("#period"), words);
}

function show(seen) {
  seen.members = recognize(seen.members).map((row) => ({ ...row, time: seen.time }));
  hosts = new Set(seen.members.map((row) => row.host).filter(Boolean));
  slowest.of = Math.max(0, ...seen.functions.map(slow));
  busiest.of = Math.max(0, ...seen.caches.map((row) => row.requests));
  fleet.showRates(seen.total);
  workers.update(seen.members);
  functions.update(seen.functions);
  caches.update(seen.caches);
  showPeriod(seen);
  showSchedules(seen);
  showThrottles(seen);
  showUncached(seen);
  showUpstreams(seen);
  showUsage(seen);
  write(find("#crash"), seen.crash);
  showEvents(seen.events);
  updateHistories(seen);
}

function updateHistories({ history: found }) {
  const last = found.steps.at(-1)?.[0] ?? 0;
  if (last <= fleet.last) return;
  for (const history of opened) if (!history.element.isConnected) opened.delete(history);
  for (const history of opened) history.update();
  if (fleet.continues(found)) fleet.take(found);
  else fleet.update();
}

poll(show);
