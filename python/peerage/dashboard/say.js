/* Formats numbers. Most functions return [number, unit], so that the page can show the unit in a lighter style. */

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/* Formats a count, and its noun if one is given, as in "1 request" and "2 requests". */
export function count(value, noun = "", plural = `${noun}s`) {
  const number = whole.format(value);
  return noun ? `${number} ${number === "1" ? noun : plural}` : number;
}

/* Formats a rate per second. The unit is left to the title, because behind the number it would move as the number changes. */
export function rate(value) {
  return [value >= 9.95 ? count(value) : value < 0.05 ? "0" : value.toFixed(1)];
}

export function part(value) {
  return [value > 0.999999 ? "100" : Math.min(99.9, value * 100).toFixed(1), "%"];     // 99.97 is not yet 100
}

export function bytes(value) {
  if (value <= 999 * 1024) return [count(Math.ceil(value / 1024)), "KiB"];
  const mib = value / 2 ** 20;
  const gib = mib / 1024;
  if (mib >= 999.5) return [gib >= 99.95 ? count(gib) : gib.toFixed(1), "GiB"];
  return [mib >= 9.95 ? count(mib) : mib.toFixed(1), "MiB"];
}

/* Formats a duration. No time at all gives a dash. */
export function duration(seconds) {
  if (!seconds) return ["–"];
  if (seconds < 0.00005) return ["<0.1", "ms"];
  if (seconds < 0.00995) return [(seconds * 1000).toFixed(1), "ms"];
  if (seconds < 0.9995) return [count(seconds * 1000), "ms"];
  return seconds < 9.95 ? [seconds.toFixed(1), "s"] : span(seconds);
}

/* Formats the time since or until an event, which is one second at least. */
export function span(seconds) {
  if (seconds < 119.5) return [count(Math.max(seconds, 1)), "s"];
  if (seconds < 7170) return [count(seconds / 60), "min"];
  if (seconds < 84600) return [count(seconds / 3600), "h"];
  const days = (seconds / 86400).toLocaleString("en", { maximumFractionDigits: 1 });
  return [days, days === "1" ? "day" : "days"];
}

export const ago = (seconds) => `${text(span(seconds))} ago`;
export const text = (pair) => pair.join(" ");
export const clock = (seconds) => new Date(seconds * 1000).toLocaleTimeString("en-GB");
