// The small parts that all views are made of.

import { refusalOf } from "../core/api.js";
import { capital, withNames } from "../core/format.js";
import { el, icon } from "./dom.js";

/** Each level has a shape of its own, beside its colour.
 * @param {Level} level */
export const sign = (level) => icon(level, `sign ${level}`);

/** A server's errors name commands in backquotes, which are shown as code.
 * @param {Children} words @returns {Children} */
const withCommands = (words) =>
  typeof words === "string" ? words.split(/`(gtstore [^`]+)`/).map((part, at) => (at % 2 ? code(part) : part)) : words;

/** @param {Level} level @param {string} words */
export const badge = (level, words) =>
  el(`span.state.${level}`, null, sign(level), el("span", null, withCommands(words)));

/** @param {Level} level @param {Children[]} words */
export const notice = (level, ...words) =>
  el(`div.notice.${level}`, null, sign(level), el("div", null, ...words.map(withCommands)));

/** @param {Children[]} words */
export const note = (...words) => el("p.note", null, ...words);

/** @param {string} text */
export const code = (text) => el("code", null, text);

/** @param {string} href @param {Children[]} words */
export const link = (href, ...words) => el("a", { href }, ...words);

/** @param {string} text @param {(event: any) => unknown} click @param {"" | ".main" | ".danger"} [kind] */
export const button = (text, click, kind = "") => el(`button${kind}`, { type: "button", click }, text);

/** Says why there is nothing to show.
 * @param {string} title @param {Children[]} words */
export const empty = (title, ...words) => el("div.empty", null, el("strong", null, title), el("p", null, ...words));

/** A titled box. `aside` stands opposite the title.
 * @param {string} title @param {Child} aside @param {Children[]} body */
export const card = (title, aside, ...body) =>
  el("section.card", null, el("header", null, el("h2", null, title), aside), ...body);

/** A bar with its text.
 * @param {number} part @param {number} whole @param {string} words */
export function meter(part, whole, words, level = "plain") {
  const bar = el("progress", { value: part, max: Math.max(whole, 1), "aria-label": words });
  return el(`span.meter.${level}`, null, bar, el("small", null, words));
}

/** One figure, with its name above.
 * @param {string} name @param {string} value @param {Child} below */
export const figure = (name, value, below) =>
  el("div.figure", null, el("p.name", null, name), el("p.value", null, value), note(below));

/** Names and values.
 * @param {Record<string, Child>} pairs */
export function facts(pairs) {
  const given = Object.entries(pairs).filter(([, value]) => value);
  return el("dl.facts", null, given.map(([name, it]) => el("div", null, el("dt", null, name), el("dd", null, it))));
}

/** Buttons of which one is pressed.
 * @param {string} label @param {Record<string, string>} options Texts by value.
 * @param {string} first @param {(value: string) => void} choose */
export function choice(label, options, first, choose) {
  const buttons = Object.entries(options).map(([value, text]) => {
    const click = () => {
      for (const each of buttons) each.setAttribute("aria-pressed", String(each.value === value));
      choose(value);
    };
    return el("button", { type: "button", value, "aria-pressed": String(value === first), click }, text);
  });
  return el("div.choice", { role: "group", "aria-label": label }, buttons);
}

/** The options of a `select`.
 * @param {string[][]} all Each a value, and its text if that differs. @param {Maybe<string>} [chosen] */
export const optionsOf = (all, chosen) =>
  all.map(([value, text]) => el("option", { value, selected: value === chosen }, text ?? value));

/** @param {Keyspace[]} keyspaces */
export const keyspaceOptions = (keyspaces) =>
  optionsOf(keyspaces.map(({ name, strong }) => [name, `${name} (${strong ? "strong" : "eventual"})`]));

/** Why a request has failed. Anything but a refusal is thrown on.
 * @param {unknown} error */
export const refusalNotice = (error) => notice("bad", `${capital(withNames(refusalOf(error).message))}.`);
