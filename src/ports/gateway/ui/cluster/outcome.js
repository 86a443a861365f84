// Runs one action on the cluster at a time, and tells the user if it fails.
/// <reference path="types.d.ts" />

import { refusalOf } from "../core/api.js";
import { capital, withNames } from "../core/format.js";
import { refresh } from "../core/poll.js";
import { inform } from "../parts/dialog.js";
import { el } from "../parts/dom.js";
import { notice } from "../parts/widgets.js";

/** @type {(keyof Subjects)[]} */
const AFFECTED = ["health", "nodes", "transfers", "repair", "upgrade"];

let isActing = false;

/** @param {() => Promise<unknown>} action */
export function attempt(action) {
  if (isActing) return;
  isActing = true;
  action().catch(tellFailure).finally(() => {
    isActing = false;
    for (const name of AFFECTED) refresh(name);
  });
}

/** @param {unknown} error */
function tellFailure(error) {
  const { status, message } = refusalOf(error);
  const title = status === 0 || status === 504 ? "No answer" : "Not done";
  inform(title, notice("bad", `${capital(withNames(message))}.`));
}

/** A redraw keeps the listener of a button that looks the same, so `value` tells apart those for different nodes.
 * @param {string} text @param {() => Promise<unknown>} action @param {"" | ".main" | ".danger"} [kind] */
export const actionButton = (text, action, kind = "", value = "") =>
  el(`button${kind}`, { type: "button", value: `${text} ${value}`, click: () => attempt(action) }, text);
