// Keyspaces: their kinds, quorums and sizes, the largest first, and whether they are served.

import { bytes, count, nodes, percent, rate, sum } from "../core/format.js";
import { keyAddress } from "../core/keys.js";
import { known } from "../core/poll.js";
import { hasRole, mayList, patterns } from "../core/rights.js";
import { el, update } from "../parts/dom.js";
import { estimated, uncounted } from "../parts/health.js";
import { table } from "../parts/table.js";
import { badge, button, card, link, meter, note } from "../parts/widgets.js";
import { changeKeyspace, createKeyspace, deleteKeyspace, renameKeyspace } from "./keyspace-actions.js";

/** @typedef {Keyspace & {bytes?: number | null}} Sized */

const NEARLY_FULL = 0.9;

/** @param {Page} page */
export function keyspaces(page) {
  const seesLoad = mayList({ keyspace: "*", path: "" });
  /** @type {(keyof Subjects)[]} */
  const sampled = seesLoad ? ["topKeys"] : [];
  page.follow(["keyspaces", "usage", "health", ...sampled], ({ keyspaces: all, usage, health }) => {
    if (!all) return;
    const rows = all.map((it) => ({ ...usage?.keyspaces.find(({ name }) => name === it.name), ...it }));
    rows.sort((one, other) => allCopies(other) - allCopies(one));
    const [total, mayChange] = [sum(rows, allCopies), hasRole("keyspaces")];
    const shown = table("Keyspaces", rows, [
      { head: "Keyspace", kind: "wide", cell: (it) => el("span.named", null, nameOf(it.name), kindOf(it)) },
      { head: "All copies", kind: "wide", hint: "N times its size", cell: (it) => share(it, total) },
      { head: "Size", kind: "number", hint: "Keys and values of one copy", cell: (it) => estimated(bytes(it.bytes)) },
      { head: "Keys", kind: "number", cell: (it) => estimated(count(it.keys)) },
      seesLoad && { head: "Load", kind: "number", hint: "Requests a second, from a sample", cell: load },
      { head: "N/R/W", hint: "Copies, read quorum and write quorum", cell: quorums },
      { head: "Limit", kind: "wide", cell: bound },
      { head: "State", kind: "wide", cell: ({ name }) => health && service(name, health) },
      mayChange && { head: "Actions", kind: "wide", cell: ({ name }) => actions(name) },
    ]);
    const largest = `holds the most: ${bytes(allCopies(rows[0]))} of ${bytes(total)}, with all copies.`;
    const summary = el("p", null, total > 0 && [el("b", null, rows[0].name), ` ${largest}`]);
    const gap = uncounted().length > 0 && note(`Keys and sizes are estimates: no answer from ${nodes(uncounted())}.`);
    const create = mayChange && button("New keyspace", createKeyspace, ".main");
    update(page.root, card("Keyspaces", create, summary, gap, shown));
  });
}

/** @param {Sized} [keyspace] */
const allCopies = (keyspace) => (keyspace?.bytes ?? 0) * (keyspace?.n ?? 0);

/** @param {Keyspace} keyspace */
function load({ name }) {
  if (!known.topKeys?.over_ms) return rate(null);
  return `${rate(known.topKeys.keyspaces.find((it) => it.name === name)?.requests_per_s ?? 0)}/s`;
}

/** @param {Keyspace} keyspace */
function kindOf({ strong, conflict, durability, lost_pops: lostPops, reads }) {
  const pops = lostPops === "drop" ? ", drops lost pops" : "";
  const leased = reads === "leased" ? ", leased reads" : "";
  return el("small", null, `${strong ? "strong" : `eventual, ${conflict}`}, durability ${durability}${pops}${leased}`);
}

/** @param {Sized} keyspace @param {number} total */
function share(keyspace, total) {
  const own = allCopies(keyspace);
  if (typeof keyspace.bytes !== "number") return bytes(null);
  return meter(own, total, `${bytes(own)}, ${percent((100 * own) / (total || 1))}`);
}

/** @param {Sized} keyspace */
function bound({ bytes: size, max_bytes: most, when_full: whenFull }) {
  const policy = whenFull === "evict-expiring" ? "evicts keys with a TTL" : `${whenFull}s`;
  if (!most) return el("small", null, whenFull === "refuse" ? "none" : `none, ${policy}`);
  const isTight = whenFull === "refuse" && (size ?? 0) >= most * NEARLY_FULL;
  return meter(size ?? 0, most, `${bytes(most)}, ${policy}`, isTight ? "bad" : "info");
}

/** @param {string} name */
function actions(name) {
  /** A button outlives polls, so it looks its keyspace up when it is pressed.
   * @param {string} text @param {(keyspace: Keyspace) => unknown} act */
  function action(text, act, kind = "") {
    const click = () => known.keyspaces?.filter((it) => it.name === name).forEach((it) => act(it));
    return el(`button${kind}`, { type: "button", value: name, "aria-label": `${text} ${name}`, click }, text);
  }
  const rights = [known.about?.rights.read, known.about?.rights.write];
  const hasAllKeys = rights.every((own) => own?.some((it) => !it.keyspace && it.prefix && it.key === ""));
  const others = [hasAllKeys && action("Rename", renameKeyspace), action("Delete", deleteKeyspace, ".danger")];
  return el("div.keyspace-actions", null, action("Change", changeKeyspace), name !== "default" && others);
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
