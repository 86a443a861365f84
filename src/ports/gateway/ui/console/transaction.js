// Turns the words of `txn` into the JSON of /v1/txn. The syntax is that of the command line. Pure.
//
//   [if COMPARISON [and COMPARISON]... then] OPERATION; ... [else OPERATION; ...]

import { spanMs, wrong } from "./words.js";

/** The words that are left. Each function takes some from the front.
 * @typedef {import("./words.js").Word[]} Words */

const RESERVED = ["if", "and", "then", "else", ";"];
const RELATIONS = ["=", "!=", "<", "<=", ">", ">="];
const OPERATIONS = ["get", "put", "del", "delete", "incr", "append", "expire", "persist", "ttl"];
/** Compared as text, 1.5 would give a wrong answer without a warning. As a number, the server refuses it. */
const NUMERAL = /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i;

/** @param {Words} given */
export function parseTransaction(given) {
  const [words, compare] = [[...given], /** @type {object[]} */ ([])];
  if (take(words, "if")) {
    do compare.push(comparison(words));
    while (take(words, "and"));
    take(words, ";");
    if (words.length && !["then", "else"].includes(words[0].typed)) throw expected(words, "'and', 'then' or 'else'");
  }
  take(words, "then");
  const then = operations(words);
  const otherwise = compare.length && take(words, "else") ? operations(words) : [];
  if (words.length) throw expected(words, "the end");
  return { compare, then, else: otherwise };
}

/** @param {Words} words @param {string} what */
const expected = ([next], what) => wrong(`expected ${what}, and found ${next ? next.typed : "the end"}`);

/** @param {Words} words @param {string} typed */
const take = (words, typed) => words[0]?.typed === typed && Boolean(words.shift());

/** @param {Words} words @param {string[]} choices */
function oneOf(words, choices) {
  const found = choices.find((choice) => take(words, choice));
  if (!found) throw expected(words, `one of ${choices.join(" ")}`);
  return found;
}

/** @param {Words} words @param {string} what */
function operand(words, what) {
  if (!words.length || RESERVED.includes(words[0].typed)) throw expected(words, what);
  return words.splice(0, 1)[0].text;
}

/** @param {Words} words */
function key(words) {
  const keyspace = words[0]?.typed.startsWith("@") ? operand(words, "a keyspace").slice(1) : undefined;
  return { keyspace, key: operand(words, "a key") };
}

/** @param {Words} words */
function comparison(words) {
  const test = ["exists", "absent", "version"].find((it) => take(words, it));
  const named = key(words);
  if (test === "exists" || test === "absent") return { ...named, exists: test === "exists" };
  const relation = oneOf(words, RELATIONS);
  const field = test || (NUMERAL.test(words[0]?.typed) ? "number" : "value");
  return { ...named, relation, [field]: operand(words, "a value") };
}

/** @param {Words} words */
function operations(words) {
  const all = [];
  while (words.length && words[0].typed !== "else") {
    if (take(words, ";")) continue;
    all.push(operation(words));
    if (words.length && ![";", "else"].includes(words[0].typed)) throw expected(words, ";");
  }
  return all;
}

/** @param {Words} words */
function operation(words) {
  const [op, named] = [oneOf(words, OPERATIONS), key(words)];
  const value = op === "put" || op === "append" ? operand(words, "a value") : undefined;
  const by = op === "incr" && NUMERAL.test(words[0]?.text) ? operand(words, "a number") : undefined;
  const hasTtl = op === "expire" || ((value !== undefined || op === "incr") && take(words, "ttl"));
  const ttl = hasTtl ? spanMs(operand(words, "a span of time")) : undefined;
  return { op: op === "del" ? "delete" : op, ...named, value, by, ttl_ms: ttl };
}
