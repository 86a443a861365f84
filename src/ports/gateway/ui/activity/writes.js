// The writes that a prepared transaction would make, beside the present values.

import { get, refusalOf } from "../core/api.js";
import { bytes, counted, span } from "../core/format.js";
import { keyPath, keyText, valueBytes, valueText } from "../core/keys.js";
import { el, fill } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { code, note } from "../parts/widgets.js";

/** An element that fetches and then shows the writes of a prepared transaction.
 * @param {string} id */
export function writesOf(id) {
  const box = el("div.stack.held-writes", null, note("Reading its writes…"));
  get(`/v1/activity/prepared/${id}`).then(
    (told) => fill(box, shown(told)),
    (error) => fill(box, note(`Its writes cannot be shown: ${refusalOf(error).message}.`)),
  );
  return box;
}

/** @param {string} words */
const aside = (words) => el("small", null, words);

/** @param {{key_count: number, keys: HeldKey[]}} told */
function shown({ key_count: total, keys }) {
  const list = table("Its writes", keys, [
    { head: "Key", cell: (it) => [code(keyText(keyPath(it))), aside(` in ${it.keyspace}`)] },
    { head: "Now", cell: ({ current }) => (current ? start(current) : aside(current === null ? "none" : "not known")) },
    { head: "At a commit", cell: changes },
  ]);
  const more = `Not shown: ${counted(total - keys.length, "key")}, too many or not yours to read.`;
  return [keys.length > 0 && list, total > keys.length && note(more)];
}

/** @param {ValueStart} value */
const start = (value) => [
  code(valueText(value) || '""'),
  valueBytes(value).length < value.bytes && aside(` … ${bytes(value.bytes)}`),
];

/** @param {HeldKey} held */
function changes({ writes }) {
  if (!writes?.length) return aside(writes ? "unchanged" : "not known");
  return writes.map((it) => {
    const value = ["put", "append", "incr"].includes(it.op) && start(it);
    return el("div", null, el("b", null, it.op), " ", value, it.ttl_ms !== null && aside(` TTL ${span(it.ttl_ms)}`));
  });
}
