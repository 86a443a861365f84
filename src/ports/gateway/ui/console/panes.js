// What the console's drawer holds: prompts for gtstore and Redis, and the earlier store's form.

import { address } from "../core/address.js";
import { el, fill } from "../parts/dom.js";
import { choice } from "../parts/widgets.js";
import { commandPrompt } from "./prompt.js";
import { redisLanguage } from "./redis-commands.js";
import { twoPhaseForm } from "./two-phase.js";

/** @param {About} about */
export function panes(about) {
  /** @type {Record<string, ReturnType<typeof commandPrompt>>} */
  const prompts = { gtstore: commandPrompt(), redis: commandPrompt(redisLanguage()) };
  const [form, body] = [twoPhaseForm(about), el("div.pane")];
  const first = about.role === "follower" ? "form" : "gtstore";
  let shown = prompts[first] ?? form;
  /** The keyspace of the URL when the drawer was last opened. */
  let viewed = "";

  /** @param {string} name */
  function show(name) {
    shown = prompts[name] ?? form;
    fill(body, shown.node);
    shown.field.focus();
  }

  /** Focuses the prompt when the drawer opens. Only then does the prompt adopt the view's keyspace, so that the
   * keyspace never changes while a line is being typed.
   * @param {string[]} keys Pressed before there was a field. */
  function enter(keys) {
    const keyspace = address().query.get("keyspace") ?? "";
    if (keyspace && keyspace !== viewed) for (const prompt of Object.values(prompts)) prompt.use(keyspace);
    viewed = keyspace;
    shown.field.focus({ preventScroll: true });
    replay(keys, shown.field);
  }

  show(first);
  return { tabs: choice("Input", { gtstore: "gtstore", redis: "Redis", form: "2PC form" }, first, show), body, enter };
}

/** Types the keys that were pressed while the prompt was loading. It stops at a key that it cannot imitate, so that no
 * unintended line runs.
 * @param {string[]} keys @param {HTMLInputElement} field */
function replay(keys, field) {
  for (const key of keys) {
    if (key.length === 1) field.value += key;
    else if (key === "Backspace") field.value = field.value.slice(0, -1);
    else if (key === "Tab") field.dispatchEvent(new KeyboardEvent("keydown", { key }));
    else if (key === "Enter") field.form?.requestSubmit();
    else if (key !== "Shift") return;
  }
}
