// What the editor says about a key: its size and age, its siblings, its holder, and why it cannot be shown.

import { bytes, moment, quoted } from "../core/format.js";
import { keyText, valueText } from "../core/keys.js";
import { el } from "../parts/dom.js";
import { code, link, note, notice } from "../parts/widgets.js";

/** The Redis command that reads a collection, and what follows its key.
 * @type {Record<string, string[]>} */
const READERS = {
  hash: ["HSCAN", "0"], set: ["SSCAN", "0"], zset: ["ZSCAN", "0"], list: ["LRANGE", "0 99"],
  stream: ["XRANGE", "- + COUNT 100"],
};

/** @param {Version} version */
export const valueBlock = (version) => el("pre", { tabindex: 0 }, valueText(version));

/** @param {Version} version */
const describe = ({ bytes: size, wall_ms: written, expires_ms: until }) =>
  `${bytes(size)}, written ${moment(written)}${until === null ? "" : `, expires ${moment(until)}`}`;

/** @param {Found} found @param {((dot: string) => void) | null} keep Resolves siblings, if the user may write. */
export function summary({ versions, version }, keep) {
  if (!versions.length) return note("There is no such key", keep ? " yet. Saving a value makes it." : ".");
  if (versions.length === 1) return note(describe(versions[0]), version && `, version ${version}`);
  const items = versions.map((it) => {
    const resolve = keep && el("button", { value: it.dot, click: () => keep(it.dot) }, "Resolve to this");
    return el("li", null, valueBlock(it), note(`${describe(it)}, dot ${it.dot}`), resolve);
  });
  const why = `This key has ${versions.length} siblings: each was written without knowledge of the others.`;
  return [notice("warn", why), el("ul.siblings", null, items)];
}

/** @param {string} id */
export function heldBy(id) {
  const holder = link(`#/activity/transactions/${id}`, code(`${id.slice(0, 8)}…`));
  return notice("warn", "Held by ", holder, ", a prepared transaction. Writes are refused until it is decided.");
}

/** @param {Place} place @param {import("../core/api.js").Refusal} refusal @param {string} type Of a collection. */
export function unreadable({ path }, refusal, type) {
  if (refusal.code !== "wrong_kind") return notice("bad", `It cannot be read: ${refusal.message}.`);
  const [verb, rest] = READERS[type] ?? ["TYPE", ""];
  const command = code(`${verb} ${quoted(keyText(path))} ${rest}`);
  return notice("info", `This key holds a Redis ${type || "collection"}. Ask a Redis client: `, command);
}
