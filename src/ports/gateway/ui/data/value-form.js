// The fields for a key's value and TTL. They show what is stored until the user types, and from then on a draft.

import { drafts } from "../core/drafts.js";
import { quoted } from "../core/format.js";
import { keyAddress, keyArgument, valueBytes } from "../core/keys.js";
import { el, fill } from "../parts/dom.js";
import { button, code, note } from "../parts/widgets.js";
import { valueField } from "./value-field.js";
import { identity, secondsLeft } from "./versions.js";

/** `typed` and `ttl` are null where they are unchanged. `base` is the `identity` that the draft is to replace.
 * @typedef {{place: Place, base: string, typed: import("./value-field.js").Typed | null, ttl: string | null}} Draft */

/** @param {Place} place
 * @param {(change: import("./versions.js").Change, sent?: Draft) => void} save @param {() => void} remove */
export function valueForm(place, save, remove) {
  const name = keyAddress(place);
  const value = valueField("Value", 9);
  const ttl = el("input", { type: "number", min: 1, step: 1, placeholder: "none", inputmode: "numeric" });
  const [saver, remover] = [el("button.main", null, "Save"), button("Delete", remove, ".danger")];
  const buttons = el("div.buttons", null, saver, remover, el("label", null, "TTL in seconds ", ttl));
  const effect = note();
  const node = el("form.stack", { submit, input, hidden: true }, value.node, buttons, effect);
  let stored = { base: "", ttl: "", count: 0 };
  /** The value to edit. There is none for a new key, or among siblings.
   * @type {Version | null} */
  let only = null;

  function input() {
    const typed = value.typed();
    const base = drafts.get(name)?.base ?? stored.base;
    if (!typed && ttl.value === stored.ttl) drafts.delete(name);
    else drafts.set(name, { place, base, typed, ttl: ttl.value === stored.ttl ? null : ttl.value });
    allowSaving();
  }

  function allowSaving() {
    const draft = drafts.get(name);
    // A new TTL alone must not replace siblings with an empty text.
    saver.disabled = stored.count > 0 && (!draft || (!only && !draft.typed));
    effect.hidden = saver.disabled || buttons.hidden;
    const options = `-k ${quoted(place.keyspace)}${ttl.value && ` --ttl ${ttl.value}s`} --file VALUE`;
    const does = stored.count ? "replaces what is stored" : "creates the key";
    fill(effect, `Save ${does}. On the command line: `, code(`gtstore put ${options} ${keyArgument(place.path)}`));
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    const draft = drafts.get(name);
    const body = value.bytes();
    save({ base: draft?.base ?? stored.base, body, ttl: draft?.ttl ?? (only ? secondsLeft(only) : "") }, draft);
  }

  /** @param {Found} found @param {boolean} isWritable */
  function show(found, isWritable) {
    const [draft, count] = [drafts.get(name), found.versions.length];
    only = count === 1 ? found.versions[0] : null;
    const left = identity(found) === stored.base ? stored.ttl : only ? secondsLeft(only) : "";
    stored = { base: identity(found), ttl: left, count };
    value.show(valueBytes(only ?? { value: "" }), draft?.typed);
    // An unchanged field keeps its caret.
    if (ttl.value !== (draft?.ttl ?? left)) ttl.value = draft?.ttl ?? left;
    if (count > 1) value.area.placeholder = "Or write another value here.";
    value.area.readOnly = buttons.hidden = !isWritable;
    remover.hidden = !count;
    node.hidden = !isWritable && !only && !draft;
    allowSaving();
  }
  return { node, show };
}
