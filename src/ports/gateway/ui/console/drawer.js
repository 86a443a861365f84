// The console: a drawer under any view, with prompts for gtstore and Redis, and the earlier store's form.

import { address } from "../core/address.js";
import { byId, el, fill } from "../parts/dom.js";
import { button, choice } from "../parts/widgets.js";
import { commandPrompt } from "./prompt.js";
import { redisLanguage } from "./redis-commands.js";
import { twoPhaseForm } from "./two-phase.js";

const drawer = byId("console");
/** @type {Record<string, ReturnType<typeof commandPrompt>>} */
let prompts = {};
/** The keyspace of the URL when the drawer was last opened.
 * @type {string | null} */
let viewed = null;
/** What had the focus before.
 * @type {Element | null} */
let opener = null;

/** Starts afresh for a user.
 * @param {About} about */
export function resetConsole(about) {
  [prompts, viewed] = [{ gtstore: commandPrompt(), redis: commandPrompt(redisLanguage()) }, null];
  const [form, body] = [twoPhaseForm(about), el("div.pane")];
  const first = about.role === "follower" ? "form" : "gtstore";
  /** @param {string} name */
  const show = (name) => {
    const { node, field } = prompts[name] ?? form;
    fill(body, node);
    field.focus();
  };
  const panes = choice("Input", { gtstore: "gtstore", redis: "Redis", form: "2PC form" }, first, show);
  fill(drawer, el("header", null, el("h2", null, "Console"), panes, button("Close", closeConsole)), body);
  show(first);
}

/** The prompt takes the view's keyspace only here, so that it never changes under a line that is being typed. */
export function openConsole() {
  const keyspace = address().query.get("keyspace");
  if (keyspace && keyspace !== viewed) for (const prompt of Object.values(prompts)) prompt.use(keyspace);
  [viewed, opener, drawer.hidden] = [keyspace, document.activeElement, false];
  drawer.querySelector("input")?.focus({ preventScroll: true });
}

function closeConsole() {
  drawer.hidden = true;
  const isThere = opener !== document.body && opener?.isConnected;
  (isThere && opener instanceof HTMLElement ? opener : byId("main")).focus({ preventScroll: true });
}

export const toggleConsole = () => (drawer.hidden ? openConsole() : closeConsole());

addEventListener("keydown", ({ key }) => {
  if (key === "Escape" && !drawer.hidden && !document.querySelector("dialog[open]")) closeConsole();
});
