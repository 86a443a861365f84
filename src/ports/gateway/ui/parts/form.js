// A dialog with fields. It stays open until its action has worked, so that a refusal costs no typing.

import { inform, openDialog } from "./dialog.js";
import { el, fill } from "./dom.js";
import { button, notice } from "./widgets.js";

/** A control with its label.
 * @param {string} label @param {Element} control @param {Child} [hint] */
export const field = (label, control, hint) =>
  el("label.field", null, el("span", null, label), control, hint && el("small.note", null, hint));

/** Resolves to whether the action was done. The dialog stays open if `submit` resolves to false, and also if it throws:
 * then it shows the error's message.
 * @param {{title: string, fields: Child[], verb: string, submit: () => unknown}} form @returns {Promise<boolean>} */
export function askForm({ title, fields, verb, submit }) {
  const trouble = el("div", { role: "alert" });
  const send = el("button.main", null, verb);
  /** @param {Event} event */
  async function attempt(event) {
    event.preventDefault();
    fill(trouble);
    send.disabled = true;
    try {
      if ((await submit()) !== false) dialog.close("done");
    } catch (error) {
      const failure = notice("bad", error instanceof Error ? error.message : String(error));
      if (dialog.open) fill(trouble, failure);
      else inform(title, failure);
    }
    send.disabled = false;
    if (dialog.open && !dialog.contains(document.activeElement)) send.focus();
  }
  const buttons = el("div.buttons", null, button("Cancel", () => dialog.close()), send);
  const form = el("form", { submit: attempt }, el("h2", null, title), fields, trouble, buttons);
  /** @type {HTMLDialogElement} */
  const dialog = el("dialog.ask", { "aria-label": title }, form);
  return openDialog(dialog).then((answer) => answer === "done");
}
