// Keyspaces: their kinds, quorums and sizes, the largest first, and whether they are served.

import { bytes, count, sum } from "../core/format.js";
import { keyAddress } from "../core/keys.js";
import { patterns } from "../core/rights.js";
import { el, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, card, link, meter, note } from "../parts/widgets.js";

/** @param {Page} page */
export function keyspaces(page) {
  page.follow(["keyspaces", "usage", "health"], ({ keyspaces: all, usage, health }) => {
    if (!all) return;
    const rows = all.map((it) => ({ ...usage?.keyspaces.find(({ name }) => name === it.name), ...it }));
    rows.sort((one, other) => (other.bytes ?? 0) - (one.bytes ?? 0));
    const total = sum(rows, (it) => it.bytes);
    const shown = table("Keyspaces", rows, [
      { head: "Keyspace", kind: "wide", cell: ({ name }) => el("span.named", null, nameOf(name)) },
      { head: "State", kind: "wide", cell: ({ name }) => health && service(name, health) },
      { head: "Kind", kind: "wide", cell: (it) => (it.strong ? "strong" : `eventual, ${it.conflict}`) },
      { head: "N/R/W", hint: "Copies, read quorum and write quorum", cell: quorums },
      { head: "Durability", cell: (it) => it.durability },
      { head: "Keys", kind: "number", cell: (it) => count(it.keys) },
      { head: "Bound", kind: "number", cell: (it) => (it.max_bytes ? bytes(it.max_bytes) : "none") },
      { head: "Size", kind: "wide", cell: (it) => meter(it.bytes ?? 0, total, bytes(it.bytes)) },
    ]);
    update(page.root, card("Keyspaces", usage && note(`${bytes(total)} in one copy of each`), shown));
  });
}

/** @param {string} keyspace */
const nameOf = (keyspace) =>
  patterns("read", keyspace).length ? link(keyAddress({ keyspace, path: "" }), keyspace) : keyspace;

/** @param {Keyspace} keyspace */
const quorums = ({ n, r, w, next_n: next }) => `${n}/${r}/${w}${next ? `, N becomes ${next}` : ""}`;

/** @param {string} name @param {Health} health */
function service(name, { sides, findings }) {
  if (findings.some(({ kind }) => kind === "not_serving")) return badge("bad", "not served yet");
  const refusing = sides.filter((side) =>
    [side.without_majority, side.unserved, side.unwritable].some((refused) => refused.keyspaces.includes(name)),
  );
  const isSloppy = sides.some((side) => side.without_quorum.keyspaces.includes(name));
  if (!refusing.length) return isSloppy ? badge("warn", "served with fallbacks") : badge("good", "served");
  return refusing.length < sides.length ? badge("warn", "not served on every side") : badge("bad", "keys refused");
}
