// Modal dialogs: how each opens and goes, and the one that only informs.

import { byId, el } from "./dom.js";
import { button } from "./widgets.js";

/** Resolves to the dialog's `returnValue` once it is closed and removed.
 * @param {HTMLDialogElement} dialog @returns {Promise<string>} */
export function openDialog(dialog) {
  document.body.append(dialog);
  dialog.showModal();
  // If the login has ended, close the dialog at once. It would cover the login form, and show the last user's data.
  if (byId("main").hidden) dialog.close();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue);
    });
  });
}

/** Shows a dialog that only informs. A click on a link in it closes it.
 * @param {string} title @param {Children[]} body */
export function inform(title, ...body) {
  /** @param {{target: Element}} event */
  const click = ({ target }) => target.closest("a") && dialog.close();
  const buttons = el("div.buttons", null, button("Close", () => dialog.close()));
  /** @type {HTMLDialogElement} */
  const dialog = el("dialog.confirm", { "aria-label": title, click }, el("h2", null, title), ...body, buttons);
  openDialog(dialog);
  return dialog;
}
