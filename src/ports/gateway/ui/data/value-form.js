// The fields for a key's value and TTL. They show what is stored until the user types, and from then on a draft.

import { hex, keyAddress, valueBytes } from "../core/keys.js";
import { el, VERBATIM } from "../parts/dom.js";
import { button } from "../parts/widgets.js";
import { identity, secondsLeft } from "./versions.js";

/** `text` and `ttl` are null where they are unchanged. `base` is the `identity` that the draft is to replace.
 * @typedef {{place: Place, base: string, text: string | null, ttl: string | null}} Draft */

/** Unsaved drafts by their keys' addresses. They outlast the view.
 * @type {Map<string, Draft>} */
export const drafts = new Map();

/** A value as text, or null if a text field would alter it, as it does by normalising line ends.
 * @param {Valued} it */
function asText({ value }) {
  if (value === undefined) return null;
  const others = value.replace(/\r\n/g, "");
  const isMixed = others !== value && others.includes("\n");
  return isMixed || /[\r\0]/.test(others) ? null : value;
}

/** @param {Place} place
 * @param {(change: import("./versions.js").Change, sent?: Draft) => void} save @param {() => void} remove */
export function valueForm(place, save, remove) {
  const name = keyAddress(place);
  const value = el("textarea", { ...VERBATIM, rows: 9, "aria-label": "Value" });
  const ttl = el("input", { type: "number", min: 1, step: 1, placeholder: "none", inputmode: "numeric" });
  const [saver, remover] = [el("button.main", null, "Save"), button("Delete", remove, ".danger")];
  const buttons = el("div.buttons", null, saver, remover, el("label", null, "TTL in seconds ", ttl));
  const node = el("form.stack", { submit, input, hidden: true }, value, buttons);
  let stored = { base: "", text: "", ttl: "", count: 0 };
  /** The value to edit. There is none for a new key, or among siblings.
   * @type {Version | null} */
  let only = null;

  function input() {
    const text = value.value === stored.text ? null : value.value;
    const base = drafts.get(name)?.base ?? stored.base;
    if (text === null && ttl.value === stored.ttl) drafts.delete(name);
    else drafts.set(name, { place, base, text, ttl: ttl.value === stored.ttl ? null : ttl.value });
    allowSaving();
  }

  function allowSaving() {
    const draft = drafts.get(name);
    // A new TTL alone must not replace siblings with an empty text.
    saver.disabled = stored.count > 0 && (!draft || (!only && draft.text === null));
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    const draft = drafts.get(name);
    const typed = only && asText(only)?.includes("\r\n") ? value.value.replace(/\n/g, "\r\n") : value.value;
    const body = only && draft?.text === null ? valueBytes(only) : typed;
    save({ base: draft?.base ?? stored.base, body, ttl: draft?.ttl ?? (only ? secondsLeft(only) : "") }, draft);
  }

  /** @param {Found} found @param {boolean} isWritable */
  function show(found, isWritable) {
    const [draft, count] = [drafts.get(name), found.versions.length];
    only = count === 1 ? found.versions[0] : null;
    const text = only ? asText(only) : "";
    const left = identity(found) === stored.base ? stored.ttl : only ? secondsLeft(only) : "";
    stored = { base: identity(found), text: text?.replace(/\r\n/g, "\n") ?? "", ttl: left, count };
    setValue(value, draft?.text ?? stored.text);
    setValue(ttl, draft?.ttl ?? stored.ttl);
    value.placeholder = count > 1 ? "Or write another value here." : "";
    if (only && text === null) value.placeholder = `This cannot be edited as text: ${hex(valueBytes(only), 256)}`;
    value.readOnly = buttons.hidden = !isWritable;
    remover.hidden = !count;
    node.hidden = !isWritable && !only && !draft;
    allowSaving();
  }
  return { node, show };
}

/** Leaves an unchanged field alone, with its caret.
 * @param {{value: string}} field @param {string} text */
function setValue(field, text) {
  if (field.value !== text) field.value = text;
}
