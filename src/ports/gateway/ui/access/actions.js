// How the Access view acts: it shows the effect and the command, sends the change, and tells the outcome.

import { ask, refusalOf } from "../core/api.js";
import { capital } from "../core/format.js";
import { refresh } from "../core/poll.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, update } from "../parts/dom.js";
import { askForm } from "../parts/form.js";
import { button, note, notice } from "../parts/widgets.js";

/** How long after a change its effects are fetched again. By then the nodes have confirmed it, or renewed their
 * certificates. */
const SETTLE_MS = 1500;

/** The outcome of the last action. */
export const outcome = el("div.stack.outcome", { role: "status" });

/** @param {Level} level @param {Children[]} words */
export function tell(level, ...words) {
  fill(outcome, notice(level, ...words));
  scrollTo(0, 0);
}

/** @param {string} words @param {string} secret */
export function tellSecret(words, secret) {
  const text = el("pre", null, secret);
  const copy = button("Copy", () => {
    // Without https there is no clipboard, and the selection remains to be copied.
    getSelection()?.selectAllChildren(text);
    navigator.clipboard?.writeText(secret).then(() => fill(copy, "Copied"), () => {});
  });
  const buttons = el("div.buttons", null, copy, button("Hide", () => fill(outcome)));
  tell("good", words, " ", el("strong", null, "It is shown only this once."), text, buttons);
}

/** Sends a change. The lists are fetched also after an error, since its outcome may be unknown.
 * @param {string} method @param {string} path @param {object} [body] */
export async function change(method, path, body) {
  try {
    return await ask(method, `/v1/access/${path}`, { body: JSON.stringify(body ?? {}) });
  } finally {
    for (const name of /** @type {const} */ (["users", "tokens", "certificates"])) refresh(name);
    for (const name of ["security", "certificates"]) setTimeout(refresh, SETTLE_MS, name);
  }
}

/** An action without fields.
 * @param {Parameters<typeof confirmAction>[0]} question @param {() => Promise<unknown>} act @param {string} done */
export async function confirmChange(question, act, done) {
  if (!(await confirmAction(question))) return;
  await act().then(() => tell("good", done), (error) => tell("bad", `${capital(refusalOf(error).message)}.`));
}

/** An action with fields. Its effect and command follow what is typed.
 * @param {Parameters<typeof askForm>[0] & {preview: () => {effect: string, command: string}}} form */
export function askChange({ fields, preview, ...form }) {
  const shown = el("div.preview");
  function draw() {
    const { effect, command } = preview();
    update(shown, el("p", null, effect), note("The same on the command line:"), el("pre", null, command));
  }
  draw();
  const box = el("div.access-fields", { input: draw, change: draw, click: draw }, fields);
  return askForm({ ...form, fields: [box, shown] });
}
