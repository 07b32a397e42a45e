/* A table that holds still. Its numbers change in place. Rows keep their order until somebody sorts them, and while
   somebody reads the page, none comes or goes. */

const SHOWN = 12;
const READS_MS = 5000;

let moved = -READS_MS;
for (const sign of ["pointermove", "scroll", "keydown"]) {
  addEventListener(sign, () => { moved = performance.now(); }, { capture: true, passive: true });
}

/* Has somebody just moved the pointer, scrolled or typed? */
export const isRead = () => performance.now() - moved < READS_MS;

export function make(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith("on")) made.addEventListener(key.slice(2), value);
    else made.setAttribute(key, value);
  }
  made.append(...children);       // strings become text, never HTML
  return made;
}

export function write(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/* Writes text that wraps. The element may grow but never shrinks, so the page below it does not jump up and down. */
export function writeLines(element, text) {
  element.style.minHeight = `${element.getBoundingClientRect().height}px`;
  write(element, text);
}

export class Table {
  /* columns: [{title, cell(row, element), order(row), kind}]. The first one opens the row.
     `details(row)` gives {element, update(row)}. `first(row)`: it is shown however long the table is. */
  constructor(section, { columns, id, details, first = () => false, order = null, empty }) {
    Object.assign(this, { columns, id, details, first, order });
    this.rows = new Map();
    this.all = false;
    this.heads = columns.map((column, at) => make("th", { scope: "col", class: column.kind ?? "" },
      make("button", { type: "button", onclick: () => this.sort(at) }, column.title)));
    this.body = make("tbody");
    this.empty = make("p", { class: "empty" }, empty);
    this.more = make("button", { type: "button", class: "all", hidden: "", onclick: () => this.toggle() });
    section.append(make("table", {}, make("thead", {}, make("tr", {}, ...this.heads)), this.body), this.empty, this.more);
  }

  sort(at) {
    const { order } = this.columns[at];
    const sorted = [...this.rows.values()].sort((a, b) => order(a.row) < order(b.row) ? -1 : order(a.row) > order(b.row) ? 1 : 0);
    this.rows = new Map(sorted.map((item) => [this.id(item.row), item]));
    this.heads.forEach((head, n) => { if (n === at) head.setAttribute("aria-sort", "other"); else head.removeAttribute("aria-sort"); });
    for (const item of sorted) this.body.append(item.line, ...(item.extra ? [item.extra] : []));
    this.cut();
  }

  toggle() {
    this.all = !this.all;
    this.cut();
  }

  /* Hide what is below the first rows, except for rows in trouble and open ones. */
  cut() {
    let at = 0;
    for (const item of this.rows.values()) {
      const hidden = !this.all && at++ >= SHOWN && !this.first(item.row) && !item.extra;
      if (item.line.hidden !== hidden) item.line.hidden = hidden;
    }
    this.more.hidden = this.rows.size <= SHOWN;
    write(this.more, this.all ? "Show fewer" : `Show all ${this.rows.size}`);
  }

  update(rows) {
    const found = new Map(rows.map((row) => [this.id(row), row]));
    const still = this.rows.size && isRead();
    if (!still) {
      for (const [id, item] of this.rows) {
        if (found.has(id)) continue;
        item.line.remove();
        item.extra?.remove();
        this.rows.delete(id);
      }
    }
    for (const [id, row] of found) {
      let item = this.rows.get(id);
      if (!item) {
        if (still) continue;
        item = this.add(id, row);
      }
      item.row = row;
      this.columns.forEach((column, at) => column.cell(row, item.cells[at]));
      item.line.className = row.state === "dead" || row.state === "left" ? "row gone" : "row";
      item.shown?.update(row);
    }
    this.empty.hidden = this.rows.size > 0;
    this.cut();
    this.span();
  }

  /* Open rows reach over the columns that are shown: a phone shows fewer. */
  span() {
    const columns = this.heads.filter((head) => head.offsetParent).length;
    for (const { extra } of this.rows.values()) if (extra) extra.firstChild.colSpan = columns;
  }

  add(id, row) {
    const item = { row, cells: [], extra: null, shown: null };
    const opener = make("button", { type: "button", "aria-expanded": "false" });
    item.cells = this.columns.map((column, at) => at === 0 ? opener : make("td", { class: column.kind ?? "" }));
    item.line = make("tr", { class: "row", onclick: () => this.open(item, opener) },
      make("td", {}, opener), ...item.cells.slice(1));
    const next = this.order && [...this.rows.values()].find((other) => this.order(row) < this.order(other.row));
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
      item.line.after(item.extra);
      this.span();
    } else {
      item.extra.remove();
      item.extra = item.shown = null;
    }
  }
}
