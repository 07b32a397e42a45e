/* Lists the functions and views that get nothing from the cache, each with the reason and the cure. */

import { make } from "./table.js";

const section = document.querySelector("#uncached");
let shown = "";

/* Shows the list of a snapshot. A worker of an earlier release may answer during an upgrade, and send none. */
export function showUncached({ uncached = [] }) {
  /* Each worker writes its own line, with the counts of that moment. Lines that differ only in numbers are shown once. */
  const lines = [...new Map(uncached.map(({ name, why }) => [`${name} ${why.replace(/\b\d[\d,]*/g, "")}`, why])).values()];
  if (shown === lines.join("\n")) return;     /* redrawing would clear the text that the reader has selected */
  shown = lines.join("\n");
  section.hidden = !lines.length;
  section.querySelector("ul").replaceChildren(...lines.map((line) => make("li", {}, line)));
}
