// The question before an action: its effect, and the command that does the same.

import { el } from "./dom.js";
import { button, note } from "./widgets.js";

/** Resolves to whether the user agrees. Cancel has the focus.
 * @param {{title: string, effect: string, command: string, verb: string}} action @returns {Promise<boolean>} */
export function confirmAction({ title, effect, command, verb }) {
  const cancel = button("Cancel", () => dialog.close());
  // The second click of a double click may land here, and is no answer.
  const agree = button(verb, ({ detail }) => detail < 2 && dialog.close("yes"), ".main");
  /** @type {HTMLDialogElement} */
  const dialog = el(
    "dialog.confirm",
    { "aria-label": title },
    el("h2", null, title),
    el("p", null, effect),
    note("The same on the command line:"),
    el("pre", null, command),
    el("div.buttons", null, cancel, agree),
  );
  document.body.append(dialog);
  dialog.showModal();
  cancel.focus();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    });
  });
}
