/* A table whose layout stays stable while its numbers change. Rows change places only if they are clearly out of order.
   While somebody reads the page, no row moves or is removed: one that has gone is greyed out, and loses its figures. */

const SHOWN = 12;
const READS_MS = 5000;
const CLEARLY = 0.25;       // two numbers that differ by less than this share may stand in either order

let moved = -READS_MS;
for (const sign of ["pointermove", "scroll", "keydown"]) {
  addEventListener(sign, () => { moved = performance.now(); }, { capture: true, passive: true });
}

/* Returns whether somebody has moved the pointer, scrolled or typed in the last seconds. */
const isRead = () => performance.now() - moved < READS_MS;

/* Returns text with escapes in place of the controls for its direction, with which a name could turn a line around. */
const visible = (text) => String(text).replace(/\p{Bidi_Control}/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);

export function make(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) made.addEventListener(key.slice(2), value);
    else made.setAttribute(key, value);
  }
  made.append(...children.map((child) => (typeof child === "string" ? visible(child) : child)));       // strings become text, never HTML
  return made;
}

export function write(element, text) {
  const shown = visible(text);
  if (element.textContent !== shown) element.textContent = shown;
}

/* Writes text that wraps. The element may grow but never shrinks, so the page below it does not jump up and down. */
export function writeLines(element, text) {
  element.style.minHeight = `${element.getBoundingClientRect().height}px`;
  write(element, text);
}

/* Returns the children of an element that shows a sentence, with the words between two backticks as code. */
export const withCode = (sentence) =>
  sentence.split(/`([^`]+)`/).map((words, at) => (at % 2 ? make("code", {}, words) : visible(words)));

/* Writes a sentence with code. It keeps its room while the page is read, or if only its figures have changed. */
function writeSentence(element, sentence, still = true) {
  if (element.dataset.sentence !== sentence) {
    element.dataset.sentence = sentence;
    writeLines(element, "");
    element.append(...withCode(sentence));
  }
  const shape = `${innerWidth} ${sentence.replace(/\d[\d,.]*/g, "")}`;
  if (!still && element.dataset.shape !== shape) {
    element.dataset.shape = shape;
    element.style.minHeight = "";
  }
}

/* Lets a name wrap after its dots, colons and slashes, rather than within a word. */
export function allowBreaks(name) {
  const parts = name.textContent.split(/(?<=[.:/])(?![.:/])/);
  if (parts.length > 1 && !name.childElementCount) name.replaceChildren(...parts.flatMap((part) => [part, make("wbr")]));
}

/* Returns the <tr> elements of an item: its figures, its note and its details, as far as it has them. */
const linesOf = (item) => [item.line, item.note, item.extra].filter(Boolean);

const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/* Returns whether a value of a list belongs clearly before an earlier one. */
function isOutOfOrder(values) {
  let last = values[0];
  for (const value of values) {
    const margin = typeof value === "number" ? CLEARLY * Math.max(Math.abs(value), Math.abs(last)) : 0;
    if (margin ? value < last - margin : value < last) return true;
    if (value > last) last = value;
  }
  return false;
}

export class Table {
  /* Appends an empty table to `section`.
     `columns` is a list of {title, cell(row, element), order(row), kind, isName}. The first column has the button that
     opens a row. It stays when the row has gone, and so does a column with `isName`.
     `order(row)` gives the order of the rows until the reader chooses a column, and `then(row)` that of equal ones.
     `details(row)` returns {element, update(row)}, which an open row shows.
     `first(row)` returns whether the row is shown even if it is below the first SHOWN rows.
     `note(row)` returns a sentence to show below the row, or "".
     `isCalm(row)` returns whether that sentence is no warning. */
  constructor(section, { columns, id, details, first = () => false, note = () => "", isCalm = () => false, order = null, then = () => 0, empty }) {
    Object.assign(this, { columns, id, details, first, note, isCalm, order, then });
    this.rows = new Map();
    this.all = false;
    this.heads = columns.map((column, at) => make("th", { scope: "col", class: column.kind ?? "" },
      make("button", { type: "button", onclick: () => this.sort(at) }, column.title)));
    this.body = make("tbody");
    this.empty = make("p", { class: "empty" }, empty);
    this.more = make("button", { type: "button", class: "all", hidden: "", onclick: () => this.toggle() });
    section.append(make("table", {}, make("thead", {}, make("tr", {}, ...this.heads)), this.body), this.empty, this.more);
    addEventListener("resize", () => this.span());
  }

  sort(at) {
    this.order = this.columns[at].order;
    this.heads.forEach((head, n) => { if (n === at) head.setAttribute("aria-sort", "other"); else head.removeAttribute("aria-sort"); });
    this.arrange();
    this.cut();
  }

  compare(a, b) { return compare(this.order(a), this.order(b)) || compare(this.then(a), this.then(b)); }

  /* Puts all rows into their order. */
  arrange() {
    const focused = document.activeElement;
    this.rows = new Map([...this.rows].sort(([, a], [, b]) => this.compare(a.row, b.row)));
    for (const item of this.rows.values()) this.body.append(...linesOf(item));
    if (this.body.contains(focused)) focused.focus({ preventScroll: true });
  }

  toggle() {
    this.all = !this.all;
    this.cut();
  }

  /* Hides the rows below the first SHOWN, except for rows in trouble and open rows. */
  cut() {
    let at = 0;
    for (const item of this.rows.values()) {
      const hidden = !this.all && at++ >= SHOWN && !this.first(item.row) && !item.extra;
      for (const line of linesOf(item)) if (line.hidden !== hidden) line.hidden = hidden;
    }
    this.more.hidden = this.rows.size <= SHOWN;
    write(this.more, this.all ? "Show fewer" : `Show all ${this.rows.size}`);
  }

  update(rows) {
    const found = new Map(rows.map((row) => [this.id(row), row]));
    const still = isRead();
    for (const [id, item] of this.rows) {
      if (found.has(id)) continue;
      if (still) this.blank(item);
      else this.remove(id, item);
    }
    for (const [id, row] of found) {
      const item = this.rows.get(id) ?? this.add(id, row);
      item.row = row;
      this.columns.forEach((column, at) => column.cell(row, item.cells[at]));
      allowBreaks(item.cells[0]);
      item.line.toggleAttribute("data-calm", this.isCalm(row));
      this.showNote(item, still);
      item.line.className = row.state === "dead" || row.state === "left" ? "row gone" : "row";
      item.extra?.classList.remove("outdated");
      item.shown?.update(row);
    }
    if (this.order && !still && isOutOfOrder([...this.rows.values()].map((item) => this.order(item.row)))) this.arrange();
    this.empty.hidden = this.rows.size > 0;
    this.cut();
    this.span();
  }

  remove(id, item) {
    for (const line of linesOf(item)) line.remove();
    this.rows.delete(id);
  }

  /* Keeps the place of a row that has gone, without its figures. */
  blank(item) {
    item.line.className = "row gone";
    this.columns.forEach((column, at) => { if (at && !column.isName) item.cells[at].replaceChildren(); });
    if (item.note) writeSentence(item.note.querySelector("p"), "");
    item.extra?.classList.add("outdated");
  }

  /* Updates the sentence below a row. While the page is read, one that has ended keeps its room. */
  showNote(item, still) {
    const words = this.note(item.row);
    if (words && !item.note) {
      item.note = make("tr", { class: "note" }, make("td", {}, make("p")));
      item.line.after(item.note);
      this.span([item]);
    } else if (!words && item.note && !still) {
      item.note.remove();
      item.note = null;
    }
    if (item.note) writeSentence(item.note.querySelector("p"), words, still);
  }

  /* Fits notes and details to the table's width. They span the visible columns, of which a phone has fewer. */
  span(items = this.rows.values()) {
    const columns = this.heads.filter((head) => head.offsetParent).length;
    for (const { note, extra } of items) {
      for (const line of [note, extra]) if (line) line.firstChild.colSpan = columns;
    }
  }

  add(id, row) {
    const item = { row, cells: [], note: null, extra: null, shown: null };
    const name = make("bdi", { dir: "ltr" });
    const opener = make("button", { type: "button", "aria-expanded": "false" }, name);
    item.cells = this.columns.map((column, at) => at === 0 ? name : make("td", { class: column.kind ?? "" }));
    item.line = make("tr", { class: "row", onclick: () => this.open(item, opener) },
      make("td", {}, opener), ...item.cells.slice(1));
    const next = this.order && [...this.rows.values()].find((other) => this.compare(row, other.row) < 0);
    if (next) {
      const ids = [...this.rows];
      ids.splice(ids.findIndex(([, other]) => other === next), 0, [id, item]);
      this.rows = new Map(ids);
      next.line.before(item.line);
    } else {
      this.rows.set(id, item);
      this.body.append(item.line);
    }
    return item;
  }

  open(item, opener) {
    const opens = !item.extra;
    opener.setAttribute("aria-expanded", String(opens));
    if (opens) {
      item.shown = this.details(item.row);
      item.extra = make("tr", { class: "more" }, make("td", {}, item.shown.element));
      (item.note ?? item.line).after(item.extra);
      this.span();
    } else {
      item.extra.remove();
      item.extra = item.shown = null;
    }
  }
}
