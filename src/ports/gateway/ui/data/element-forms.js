// The fields that add or edit an element of each type, and the commands that they stand for.

import { clusterNow } from "../core/clock.js";
import { bytesOf, pairsOf } from "../core/redis.js";
import { el, VERBATIM } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button } from "../parts/widgets.js";
import { valueField } from "./value-field.js";

/** @typedef {import("../core/redis.js").Word} Word @typedef {import("./sources.js").Row} Row */
/** `conditions` say what the user has seen. `what` names each in a message.
 * @typedef {{commands: Word[][], conditions: (import("../core/redis.js").Condition & {what: string})[]}} Change */
/** @typedef {{fields: Child[], change: () => Change}} Form */
/** Without a row it adds one.
 * @typedef {(key: Word, row?: Row) => Form} FormOf */
/** @typedef {(key: Word, row: Row, length: number) => Change} Removal */

const SCORE = "[+\\-]?(inf|(\\d+\\.?\\d*|\\.\\d+)([eE][+\\-]?\\d+)?)";

/** @param {string} what @param {Word[]} command @param {unknown} reply */
export const seen = (what, command, reply) => ({ what, command, reply: reply ?? null });

/** The change that needs no condition.
 * @param {Word[]} command @returns {Change} */
export const plainly = (...command) => ({ commands: [command], conditions: [] });

/** @param {number} expiresMs -1 without a TTL. */
export function ttlInput(expiresMs) {
  const value = expiresMs > 0 && Math.max(Math.ceil((expiresMs - clusterNow()) / 1000), 1);
  return el("input", { type: "number", name: "ttl", min: 1, max: 1e11, placeholder: "none", value });
}

/** A name, which is fixed once its element exists.
 * @param {string} label @param {Row} [row] */
function nameField(label, row) {
  const name = valueField(label, 1, row?.words[0]);
  name.area.readOnly = Boolean(row);
  return name;
}

/** @type {FormOf} */
export function hashForm(key, row) {
  const [name, value] = [nameField("Field", row), valueField("Value", 7, row?.words[1])];
  const ttl = ttlInput(row?.expiresMs ?? -1);
  function change() {
    const [named, keepsTtl] = [["FIELDS", 1, name.bytes()], row && ttl.value === ttl.defaultValue];
    const expiry = keepsTtl ? ["KEEPTTL"] : ttl.value ? ["EX", ttl.valueAsNumber] : null;
    const head = expiry ? ["HSETEX", key, ...expiry, ...named] : ["HSET", key, name.bytes()];
    const conditions = [seen("The field's value", ["HGET", key, name.bytes()], row?.words[1])];
    if (row?.expiresMs && !keepsTtl) conditions.push(seen("Its TTL", ["HPEXPIRETIME", key, ...named], [row.expiresMs]));
    return { commands: [[...head, value.bytes()]], conditions };
  }
  return { fields: [name.node, value.node, field("TTL of the field in seconds", ttl)], change };
}

/** @type {Removal} */
export const hashRemoval = (key, { words: [name, value] }) => ({
  commands: [["HDEL", key, name]],
  conditions: [seen("The field's value", ["HGET", key, name], value)],
});

/** @param {Word} key @param {Row} row @param {Word} value @returns {Change} */
const listChange = (key, { words, index = 0 }, value) => ({
  commands: [["LSET", key, index, value]],
  conditions: [seen(`The element at index ${index}`, ["LINDEX", key, index], words[0])],
});

/** @type {FormOf} */
export function listForm(key, row) {
  const value = valueField("Element", 7, row?.words[0]);
  const ends = [el("option", { value: "RPUSH" }, "At the tail"), el("option", { value: "LPUSH" }, "At the head")];
  const end = el("select", null, ends);
  const change = () => (row ? listChange(key, row, value.bytes()) : plainly(end.value, key, value.bytes()));
  return { fields: [value.node, !row && field("Place", end)], change };
}

/** Removes one element of a list. LREM removes by value, so the element is first replaced by a unique value. LREM then
 * searches from the nearer end.
 * @type {Removal} */
export function listRemoval(key, row, length) {
  const mark = `deleted-${crypto.getRandomValues(new Uint32Array(2)).join("")}`;
  const change = listChange(key, row, mark);
  change.commands.push(["LREM", key, (row.index ?? 0) < length / 2 ? 1 : -1, mark]);
  return change;
}

/** @type {FormOf} */
export function setForm(key, row) {
  const member = valueField("Member", 5, row?.words[0]);
  function change() {
    // Add before removing. Otherwise a set with one member would be deleted in between, and lose its TTL.
    const { commands } = plainly("SADD", key, member.bytes());
    if (row && `${member.bytes()}` !== `${bytesOf(row.words[0])}`) commands.push(["SREM", key, row.words[0]]);
    return { commands, conditions: row ? [seen("The member", ["SISMEMBER", key, row.words[0]], 1)] : [] };
  }
  return { fields: [member.node], change };
}

/** @type {FormOf} */
export function zsetForm(key, row) {
  const member = nameField("Member", row);
  const score = el("input", { ...VERBATIM, name: "score", required: true, pattern: SCORE, value: row?.words[1] ?? 0 });
  member.area.rows = 3;
  const change = () => ({
    commands: [["ZADD", key, score.value, member.bytes()]],
    conditions: [seen("The member's score", ["ZSCORE", key, member.bytes()], row?.words[1])],
  });
  return { fields: [member.node, field("Score", score)], change };
}

/** @type {Removal} */
export const zsetRemoval = (key, { words: [member, score] }) => ({
  commands: [["ZREM", key, member]],
  conditions: [seen("The member's score", ["ZSCORE", key, member], score)],
});

/** An entry that exists is only shown.
 * @type {FormOf} */
export function entryForm(key, row) {
  const id = el("input", { ...VERBATIM, required: true, value: row?.words[0] ?? "*" });
  const [box, pairs] = [el("div.stack"), /** @type {ReturnType<typeof valueField>[][]} */ ([])];
  /** @param {Word[]} words */
  function add([name, value]) {
    const pair = [valueField("Field", 1, name), valueField("Value", 3, value)];
    pairs.push(pair);
    box.append(...pair.map(({ node }) => node));
    pair[0].area.focus();
  }
  pairsOf(row?.words.slice(1) ?? ["", ""]).forEach(add);
  const more = !row && el("div", null, button("Another field", () => add([])));
  const filled = () => pairs.filter((pair, at) => !at || pair.some((it) => it.typed()));
  const change = () => plainly("XADD", key, id.value, ...filled().flat().map((it) => it.bytes()));
  return { fields: [box, more, field("ID", id, !row && "With *, it is made from the time.")], change };
}

/** @type {FormOf} */
export function groupForm(key) {
  const [name, id] = [nameField("Name"), el("input", { ...VERBATIM, required: true, value: "$" })];
  const after = field("Deliver entries after this ID", id, "$ for new entries only, 0 for all.");
  return { fields: [name.node, after], change: () => plainly("XGROUP", "CREATE", key, name.bytes(), id.value) };
}
