// The dialogs that change a collection. Each shows its commands, and runs them only if what the user saw still holds.

import { refusalOf } from "../core/api.js";
import { cliCommand, redis, wordText } from "../core/redis.js";
import { confirmAction } from "../parts/confirm.js";
import { inform } from "../parts/dialog.js";
import { el, fill } from "../parts/dom.js";
import { askForm } from "../parts/form.js";
import { note } from "../parts/widgets.js";

/** @typedef {import("./element-forms.js").Change} Change @typedef {import("./element-forms.js").Form} Form */

/** Returns whether the conditions have held.
 * @param {string} keyspace @param {Change} change */
export async function apply(keyspace, change) {
  const conditions = change.conditions.map(({ command, reply }) => ({ command, reply }));
  try {
    await redis(keyspace, change.commands, { atomic: change.commands.length > 1, conditions });
    return true;
  } catch (error) {
    if (refusalOf(error).status === 412) return false;
    throw error;
  }
}

/** @param {string} what @param {import("../core/redis.js").Reply} reply */
function news(what, reply) {
  if (reply === null || reply === 0) return `${what} is gone.`;
  return typeof reply === "string" || reply.base64 ? `${what} is now “${wordText(reply)}”.` : `${what} has changed.`;
}

/** Resolves to whether the change was made.
 * @param {string} keyspace @param {string} title @param {string} verb @param {Form} form */
export function askChange(keyspace, title, verb, { fields, change }) {
  const command = el("pre", { tabindex: 0 });
  const input = () => fill(command, cliCommand(keyspace, change().commands));
  /** The replies that the user has been told of since the dialog opened, by their commands. */
  const told = new Map();

  async function submit() {
    const { commands, conditions } = change();
    const names = conditions.map((it) => cliCommand(keyspace, [it.command]));
    names.forEach((name, at) => told.has(name) && (conditions[at].reply = told.get(name)));
    if (await apply(keyspace, { commands, conditions })) return;
    const now = await redis(keyspace, conditions.map((it) => it.command));
    names.forEach((name, at) => told.set(name, now[at]));
    const changes = conditions.flatMap(({ what, reply }, at) =>
      JSON.stringify(reply) === JSON.stringify(now[at]) ? [] : [news(what, now[at])],
    );
    throw new Error(`Nothing was done. ${changes.join(" ")} To go on all the same, press ${verb} again.`);
  }

  const box = el("div.stack.element-form", { input }, fields, note("The same on the command line:"), command);
  box.querySelector(":read-write")?.setAttribute("autofocus", "");
  input();
  return askForm({ title, verb, fields: [box], submit });
}

/** Resolves to whether the user agrees.
 * @param {string} keyspace @param {{title: string, effect: string, verb?: string}} words @param {Change} change */
export const confirmChange = (keyspace, words, { commands }) =>
  confirmAction({ verb: "Yes, delete it", ...words, command: cliCommand(keyspace, commands) });

/** Shows a form's values, which cannot be changed.
 * @param {string} title @param {Form} form */
export function showElement(title, { fields }) {
  for (const it of inform(title, fields).querySelectorAll("input, textarea")) it.setAttribute("readonly", "");
}
