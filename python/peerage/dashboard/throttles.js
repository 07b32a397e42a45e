/* The table of throttles. It is hidden if the fleet has used none. */

import { count } from "./say.js";
import { Table, make, write, writeLines } from "./table.js";

const section = document.querySelector("#throttles");
const COUNTS = ["running", "waiting", "entered", "refused"];

const isBlocked = (row) => row.breaker_open || row.paused_seconds > 0;
const facts = (row) => [row.name, row.says, ...COUNTS.map((field) => `${count(row[field])} ${field}`)].join(" · ");

function countColumn(title, field, kind = "") {
  return { title, kind, cell: (row, cell) => write(cell, count(row[field])), order: (row) => -row[field] };
}

function writeState(row, cell) {
  write(cell, row.says);
  cell.className = isBlocked(row) ? "care" : "soft";
}

const table = new Table(section, {
  id: (row) => row.name,
  first: isBlocked,
  empty: "",
  columns: [
    { title: "Throttle", cell: (row, cell) => write(cell, row.name), order: (row) => row.name },
    { title: "State", cell: writeState, order: (row) => row.says },
    countColumn("Running", "running", "wide"),
    countColumn("Waiting", "waiting", "wide"),
    countColumn("Entered", "entered", "wide"),
    countColumn("Refused", "refused"),
  ],
  details: (opened) => {
    const element = make("p", { class: "facts" }, facts(opened));
    return { element, update: (row) => writeLines(element, facts(row)) };
  },
});

/* Shows the throttles of a snapshot. A worker of an earlier release may answer during an upgrade, and send none. */
export function showThrottles({ throttles = [] }) {
  section.hidden = !throttles.length;
  table.update(throttles);
}
