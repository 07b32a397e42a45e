/* Draws a small area chart of the last minutes, with its latest value. Under the pointer, it shows the value of that
   moment instead. */

const SVG = "http://www.w3.org/2000/svg";
const HEIGHT = 40;

function shape(name, kind, parent) {
  const made = document.createElementNS(SVG, name);
  made.setAttribute("class", kind);
  parent.append(made);
  return made;
}

/* Returns the smallest round number that is not below `most`, so that the scale seldom changes. */
export function ceiling(most) {
  if (!(most > 0)) return 1;
  const unit = 10 ** Math.floor(Math.log10(most));
  return [1, 2, 3, 4, 5, 6, 8, 10].map((n) => n * unit).find((n) => n >= most);
}

export class Chart {
  /* Makes an empty chart. `say(value)` returns [number, unit]. `top` fixes the end of the scale; 0 lets it follow the values. */
  constructor(title, say, top = 0) {
    this.title = title;
    this.say = say;
    this.top = top;
    this.values = [];
    this.element = document.createElement("figure");
    const caption = document.createElement("figcaption");
    this.name = document.createElement("span");
    this.name.textContent = title;
    this.number = document.createElement("strong");
    this.unit = document.createElement("span");
    this.text = document.createTextNode("–");
    const slot = document.createElement("b");
    slot.append(this.text);
    this.number.append(slot, this.unit);
    caption.append(this.name, this.number);
    this.svg = document.createElementNS(SVG, "svg");
    this.svg.setAttribute("preserveAspectRatio", "none");
    this.svg.setAttribute("role", "img");
    this.area = shape("path", "area", this.svg);
    this.base = shape("path", "base", this.svg);
    this.line = shape("path", "line", this.svg);
    this.mark = shape("path", "at", this.svg);
    this.element.append(caption, this.svg);
    this.svg.addEventListener("pointermove", (event) => this.point(event));
    this.svg.addEventListener("pointerleave", () => this.leave());
  }

  /* Draws the values of the steps. `now` is the number above the chart, or null if there is none. */
  update(values, stepS, now = values.at(-1) ?? null) {
    this.values = values;
    this.stepS = stepS;
    const known = values.filter((value) => value !== null);
    this.now = now;
    const most = Math.max(0, ...known);
    const top = this.top || ceiling(most);
    const y = (value) => (HEIGHT - (Math.min(value, top) / top) * (HEIGHT - 2)).toFixed(2);
    let line = "", area = "", from = null;
    values.forEach((value, x) => {
      if (value === null) { from = null; return; }
      if (from === null) { line += `M${x} ${y(value)}`; area += `M${x} ${HEIGHT}L${x} ${y(value)}`; }
      else { line += `L${x} ${y(value)}`; area += `L${x} ${y(value)}`; }
      from = x;
      if (x + 1 === values.length || values[x + 1] === null) area += `L${x} ${HEIGHT}Z`;
    });
    this.svg.setAttribute("viewBox", `0 0 ${Math.max(1, values.length - 1)} ${HEIGHT}`);
    this.line.setAttribute("d", line);
    this.area.setAttribute("d", area);
    this.base.setAttribute("d", `M0 ${HEIGHT}H${values.length}`);
    const words = (value) => this.say(value).join(" ");
    this.svg.setAttribute("aria-label", known.length
      ? `${this.title}: now ${words(now)}, at most ${words(most)} in the last minutes` : `${this.title}: no figures yet`);
    if (!this.pointed) this.show(now);
  }

  show(value) {
    const [number, unit = ""] = value === undefined || value === null ? ["–"] : this.say(value);
    if (this.text.data !== number) this.text.data = number;
    if (this.unit.textContent !== unit) this.unit.textContent = unit;
  }

  point(event) {
    const box = this.svg.getBoundingClientRect();
    const x = Math.round(((event.clientX - box.left) / box.width) * (this.values.length - 1));
    if (!(x in this.values)) return;
    this.pointed = true;
    this.mark.setAttribute("d", `M${x} 0V${HEIGHT}`);
    this.mark.style.visibility = "visible";
    const ago = Math.round((this.values.length - 1 - x) * this.stepS);
    this.name.textContent = ago < 60 ? `${ago} s ago` : `${Math.floor(ago / 60)} min ${ago % 60} s ago`;
    this.show(this.values[x]);
  }

  leave() {
    this.pointed = false;
    this.mark.style.visibility = "hidden";
    this.name.textContent = this.title;
    this.show(this.now);
  }
}
