// A user's rights to keys as rules that are chosen and not spelt: "Read, in carts, keys that begin with ann:".

import { known } from "../core/poll.js";
import { el } from "../parts/dom.js";
import { button } from "../parts/widgets.js";
import { input, select } from "./controls.js";

const RIGHTS = [["read", "Read"], ["read write", "Read and write"], ["write", "Write"]];
const EXTENTS = [["*", "keys with prefix"], ["", "only the key"]];
const PLACES = new Map([["*", "every keyspace"], ["@channels", "Redis channels"]]);

/** Splits a right's pattern into its keyspace, its key and its final `*`. Escapes in the key are not decoded.
 * @param {string} pattern */
function parse(pattern) {
  const [, keyspace, key, star] = /^([^/]+)\/(.*?)(\*?)$/s.exec(pattern) ?? ["", "*", "", "*"];
  return { keyspace, key, star };
}

/** @param {string} pattern */
export function inWords(pattern) {
  const { keyspace, key, star } = parse(pattern);
  const keys = star ? (key ? `the keys that begin with “${key}”` : "all keys") : `the key “${key}”`;
  return `${keys} in ${PLACES.get(keyspace) ?? keyspace}`;
}

/** @param {string} pattern @param {string} rights */
function rule(pattern, rights) {
  const { keyspace, key, star } = parse(pattern);
  // Offer `redis-0` even if it does not exist yet: the first Redis client creates it, and needs rights to do so.
  const names = new Set([...(known.keyspaces ?? []).map(({ name }) => name), "redis-0", keyspace, ...PLACES.keys()]);
  const [right, extent] = [select("Right", RIGHTS, rights), select("Which keys", EXTENTS, star)];
  const place = select("Keyspace", [...names].map((name) => [name, `in ${PLACES.get(name) ?? name}`]), keyspace);
  const text = input("prefix", { value: key, placeholder: "anything", "aria-label": "Prefix or key" });
  function read() {
    // Drop a `*` that the user has typed after a prefix. It is meant as a wildcard, which is added below.
    const typed = extent.value ? text.value.replace(/\*$/, "") : text.value;
    const whole = `${place.value}/${typed.replace(/\*/g, "\\x2a").replace(/,/g, "\\x2c")}${extent.value}`;
    return { rights: right.value, pattern: whole === "*/*" ? "*" : whole };
  }
  return { row: el("div.rule", null, right, place, extent, text), read };
}

/** @param {UserRights} first @returns {{box: HTMLElement, read: () => UserRights}} */
export function ruleEditor(first) {
  /** @type {Set<ReturnType<typeof rule>>} */
  const rules = new Set();
  const more = button("Add a rule", () => add("default/*", "read").querySelector("select")?.focus());
  const box = el("fieldset", null, el("legend", null, "Rights to keys"), more);
  /** @param {string} pattern @param {string} rights */
  function add(pattern, rights) {
    const added = rule(pattern, rights);
    function click() {
      rules.delete(added);
      added.row.remove();
      more.focus();
    }
    added.row.append(el("button", { type: "button", "aria-label": "Remove this rule", click }, "×"));
    rules.add(added);
    return box.insertBefore(added.row, more);
  }
  for (const it of first.read) add(it, first.write.includes(it) ? "read write" : "read");
  for (const it of first.write) if (!first.read.includes(it)) add(it, "write");
  /** @param {string} right */
  function patterns(right) {
    const granting = [...rules].map((it) => it.read()).filter(({ rights }) => rights.includes(right));
    return [...new Set(granting.map(({ pattern }) => pattern))];
  }
  return { box, read: () => ({ read: patterns("read"), write: patterns("write") }) };
}
