/* Polls for snapshots, and writes the line at the top. Figures that can't be refreshed are greyed out, and the line says
   since when. */

import { NoAnswer, OTHER_PAGE, get } from "./asking.js";
import { clock } from "./say.js";
import { write } from "./table.js";

const AGAIN_MS = 500;           // the polling interval. It is short so that a dead worker shows at once; most answers are empty
const LATE_MS = 5000;           // a worker that waits for a stalled one answers sooner
const FAILURES_MAX = 2;         // in a row, as while a worker is replaced

const state = document.querySelector("#state");
const opened = Date.now() / 1000;
let answered = null;            // when the figures were last known to be current
let version = "";

function say(level, words, isCurrent) {
  if (state.dataset.level !== level) state.dataset.level = level;
  write(state.lastElementChild, words);
  document.querySelector("main").setAttribute("aria-busy", String(!isCurrent));
}

function sayOutdated(level, words) {
  version = "";                 // so that the next answer is whole, and replaces this line
  say(level, words, false);
}

const withAge = (words) => (answered ? `${words}. The figures below are from ${clock(answered)}` : words);

function sayFailure(error) {
  const since = `No answer since ${clock(answered ?? opened)}. Check that the application runs, and the network to it`;
  sayOutdated("bad", error instanceof NoAnswer ? since : withAge(error.message));
}

/* Calls `show` with each new snapshot, for as long as the page is visible. */
export function poll(show) {
  let failures = 0, verdict = null;
  document.querySelector("#unloaded")?.remove();
  document.querySelector("main").hidden = false;

  async function ask() {
    const seen = await get("figures", { seen: version });
    if (seen) {
      if (!seen.verdict) throw new Error(OTHER_PAGE);
      show(seen);
      ({ version, verdict } = seen);
    }
    answered = Date.now() / 1000;
    say(...verdict, true);
  }

  async function again() {
    if (document.hidden) {
      sayOutdated("wait", withAge("Asking the workers"));
      document.addEventListener("visibilitychange", again, { once: true });
      return;
    }
    const late = setTimeout(() => sayFailure(new NoAnswer()), LATE_MS);
    try {
      await ask();
      failures = 0;
    } catch (error) {
      if (++failures > FAILURES_MAX) sayFailure(error);
    }
    clearTimeout(late);
    setTimeout(again, AGAIN_MS);
  }

  again();
}
