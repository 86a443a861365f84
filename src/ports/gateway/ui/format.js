// Numbers, times and keys as people read them. Pure: no page, no requests.

const COUNT = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
export const UNKNOWN = "–";
/** Between a number and its unit, which stay on one line. */
const NEAR = "\u00a0";

/** 31,137 */
export function count(value) {
  return value == null ? UNKNOWN : COUNT.format(value);
}

/** A rate per second, with one decimal where it matters: 0.2, 3, 1,204 */
export function rate(value) {
  return value == null || value >= 10 ? count(value) : `${Number(value.toFixed(1))}`;
}

/** Converts a count per interval (in milliseconds) to a rate per second; null stays null. */
export function perSecond(value, step) {
  return value == null ? null : (value * 1000) / step;
}

/** "1 node", "3 nodes" */
export function counted(value, one, many = `${one}s`) {
  return `${count(value)}${NEAR}${value === 1 ? one : many}`;
}

/** Three significant digits, so that columns align: 0.21, 3.40, 12.4, 310. */
function threeFigures(value) {
  return value < 10 ? value.toFixed(2) : value < 100 ? value.toFixed(1) : COUNT.format(value);
}

/** 33.3 % */
export function percent(value) {
  return value == null ? UNKNOWN : `${value.toFixed(1)}${NEAR}%`;
}

/** 4.10 MiB */
export function bytes(value) {
  if (value == null) return UNKNOWN;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit ? threeFigures(value) : value}${NEAR}${UNITS[unit]}`;
}

/** Microseconds, as 0.21 ms; from a second on, as 1.20 s. */
export function latency(us) {
  if (us == null) return UNKNOWN;
  return us < 1e6 ? `${threeFigures(us / 1000)}${NEAR}ms` : `${threeFigures(us / 1e6)}${NEAR}s`;
}

/** How long, to the precision that matters: 0.4 s, 12 s, 4 min, 3 h, 2 days. */
export function span(ms) {
  if (ms == null) return UNKNOWN;
  if (ms < 9950) return `${(ms / 1000).toFixed(1)}${NEAR}s`;
  const steps = [
    [1000, 60, "s"],
    [60e3, 60, "min"],
    [3600e3, 48, "h"],
    [86400e3, Infinity, "days"],
  ];
  const [size, , unit] = steps.find(([size, most]) => Math.round(ms / size) < most);
  return `${Math.round(ms / size)}${NEAR}${unit}`;
}

/** 14:03:59 */
export function clock(ms) {
  return new Date(ms).toLocaleTimeString("en-GB");
}

/** The time of day, preceded by the date unless it is today. */
export function moment(ms) {
  const date = new Date(ms);
  const isToday = date.toDateString() === new Date().toDateString();
  const day = date.toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" });
  return isToday ? clock(ms) : `${day}, ${clock(ms)}`;
}

/** 14:03 */
export function minute(ms) {
  return clock(ms).slice(0, 5);
}

/** "1", "1 and 2", "1, 2 and 3" */
export function list(values) {
  const last = values.at(-1);
  return values.length < 2 ? `${last ?? ""}` : `${values.slice(0, -1).join(", ")} and ${last}`;
}

/** "node 3", "nodes 1 and 2" */
export function nodes(ids) {
  return `${ids.length === 1 ? "node" : "nodes"} ${list(ids)}`;
}

/** Decodes base64. */
export function fromBase64(text) {
  return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
}

/** Binary data as hexadecimal pairs, up to a limit. */
export function hex(data, most = 64) {
  const pairs = Array.from(data.subarray(0, most), (byte) => byte.toString(16).padStart(2, "0"));
  return pairs.join(" ") + (data.length > most ? " …" : "");
}

/** A text or binary key, encoded for a URL. */
export function keyPath({ key, key_base64 }) {
  if (key != null) return encodeURIComponent(key);
  return Array.from(fromBase64(key_base64), (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
}

/**
 * The URL of a key under a route such as `kv`. The key goes into the query, because browsers take
 * `.` and `..` out of paths, however they are encoded.
 */
export function keyRoute(route, path, ...query) {
  const key = path.replace(/[&+#]/g, (letter) => encodeURIComponent(letter));
  return `/v1/${route}/?${[`key=${key}`, ...query].filter(Boolean).join("&")}`;
}

/** Decodes a key from a URL for display. Bytes that are not text appear as \xNN. */
export function keyText(path) {
  try {
    return decodeURIComponent(path);
  } catch {
    return path.replace(/%([0-9a-f]{2})/gi, (_, digits) => {
      const code = parseInt(digits, 16);
      return code >= 0x20 && code < 0x7f ? String.fromCharCode(code) : `\\x${digits.toLowerCase()}`;
    });
  }
}
