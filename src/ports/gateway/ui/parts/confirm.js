// The question before an action: its effect, and the command that does the same.

import { openDialog } from "./dialog.js";
import { el, VERBATIM } from "./dom.js";
import { button, code, note } from "./widgets.js";

/** Resolves to whether the user agrees. `details` stands below the effect. With a `name`, the user must type it, and
 * its field has the focus; otherwise Cancel has.
 * @param {{title: string, effect: string, command: string, verb: string, details?: Child, name?: string}} action
 * @returns {Promise<boolean>} */
export function confirmAction({ title, effect, command, verb, details, name = "" }) {
  const cancel = button("Cancel", () => dialog.close());
  // The second click of a double click may land here, and is no answer.
  const agree = button(verb, ({ detail }) => detail < 2 && dialog.close("yes"), ".main");
  const typed = el("input", VERBATIM);
  agree.disabled = Boolean(name);
  typed.addEventListener("input", () => (agree.disabled = typed.value.trim() !== name));
  typed.addEventListener("keydown", (event) => {
    if (event.key !== "Enter") return;
    // Otherwise this Enter would also press the button that gets the focus when the dialog closes.
    event.preventDefault();
    agree.click();
  });
  /** @type {HTMLDialogElement} */
  const dialog = el(
    "dialog.confirm",
    { "aria-label": title },
    el("h2", null, title),
    el("p", null, effect),
    details,
    note("The same on the command line:"),
    el("pre", null, command),
    name && el("label.field", null, el("span", null, "Type ", code(name), " to go on"), typed),
    el("div.buttons", null, cancel, agree),
  );
  const closed = openDialog(dialog);
  (name ? typed : cancel).focus();
  return closed.then((answer) => answer === "yes");
}
