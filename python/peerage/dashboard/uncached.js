/* The functions and views that get nothing from the cache, each with the reason and the cure. */

import { make } from "./table.js";

const section = document.querySelector("#uncached");
let shown = "";

/* During an upgrade, a worker of an earlier release may answer. */
export function showUncached({ uncached = [] }) {
  const lines = uncached.map((row) => row.why);
  if (shown === lines.join("\n")) return;     /* or a selection would be lost */
  shown = lines.join("\n");
  section.hidden = !lines.length;
  section.querySelector("ul").replaceChildren(...lines.map((line) => make("li", {}, line)));
}
