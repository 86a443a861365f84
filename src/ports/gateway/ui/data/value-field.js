// A field for bytes, which shows them as text, JSON or hex. A value that is only looked at keeps every byte.

import { bytesOf, textOf } from "../core/redis.js";
import { el, VERBATIM } from "../parts/dom.js";
import { choice } from "../parts/widgets.js";
import { faultOf, FORMATS, parse, render } from "./formats.js";

/** @typedef {{text: string, format: string}} Typed */

/** @param {string} label @param {number} rows @param {import("../core/redis.js").Word} [first] */
export function valueField(label, rows, first = "") {
  const area = el("textarea", { ...VERBATIM, rows, "aria-label": label, input: validate, keydown });
  const formats = choice(`Format of the ${label.toLowerCase()}`, FORMATS, "text", convert);
  const node = el("div.value-field", null, el("span", null, label), formats, area);
  let original = bytesOf(first);
  /** `chosen` is the format that the user has asked for, and `shown` the original in the present one. */
  let [format, chosen, shown] = ["text", "", ""];

  /** What the user has typed; null if the value is unchanged. */
  const typed = () => (area.value === shown ? null : { text: area.value, format });
  const bytes = () => (typed() ? parse(area.value, format, original) : original);

  /** A field of one row is for a name, in which a line end would go unseen.
   * @param {KeyboardEvent} event */
  function keydown(event) {
    if (event.key === "Enter" && area.rows === 1 && !event.shiftKey && !event.isComposing) event.preventDefault();
  }

  function validate() {
    area.setCustomValidity(typed() ? faultOf(area.value, format) : "");
  }

  /** @param {Uint8Array} value @param {Maybe<Typed>} [draft] */
  function show(value, draft) {
    [original, format] = [value, draft?.format ?? (chosen || (textOf(value) === null ? "hex" : "text"))];
    const text = render(value, format);
    shown = text ?? "";
    // An unchanged field keeps its caret.
    if (area.value !== (draft?.text ?? shown)) area.value = draft?.text ?? shown;
    const unfit = format === "json" ? "This is not JSON." : "This cannot be edited as text. Hex shows it.";
    area.placeholder = text === null ? unfit : "";
    for (const it of formats.querySelectorAll("button")) it.setAttribute("aria-pressed", `${it.value === format}`);
    validate();
  }

  /** @param {string} wanted */
  function convert(wanted) {
    const draft = typed();
    // Text and JSON use the same characters, so a draft can switch between them even if it is not valid yet.
    const kept = draft && format !== "hex" && wanted !== "hex" ? draft.text : null;
    const text = draft && ((area.validity.valid ? render(bytes(), wanted) : null) ?? kept);
    // Bytes typed as hex must survive the switch. The text format could change their line ends, and JSON their spaces.
    const isAltered = format === "hex" && text !== null && `${parse(text, wanted, original)}` !== `${bytes()}`;
    if (draft && (text === null || isAltered)) {
      show(original, draft);
      area.reportValidity();
      return;
    }
    chosen = wanted;
    show(original, text === null ? null : { text, format: wanted });
    area.dispatchEvent(new Event("input", { bubbles: true }));
  }

  show(original);
  return { node, area, show, typed, bytes };
}
