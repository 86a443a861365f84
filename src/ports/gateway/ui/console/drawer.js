// The console: a drawer under any view, with the prompt and the earlier store's form.

import { address } from "../core/address.js";
import { byId, el, fill } from "../parts/dom.js";
import { button, choice } from "../parts/widgets.js";
import { commandPrompt } from "./prompt.js";
import { twoPhaseForm } from "./two-phase.js";

const drawer = byId("console");
let prompt = commandPrompt();
/** The keyspace of the URL when the drawer was last opened.
 * @type {string | null} */
let viewed = null;
/** What had the focus before.
 * @type {Element | null} */
let opener = null;

/** Starts afresh for a user.
 * @param {About} about */
export function resetConsole(about) {
  [prompt, viewed] = [commandPrompt(), null];
  const [form, body] = [twoPhaseForm(about), el("div.pane")];
  const first = about.role === "follower" ? "form" : "prompt";
  /** @param {string} name */
  const show = (name) => {
    const { node, field } = name === "form" ? form : prompt;
    fill(body, node);
    field.focus();
  };
  const panes = choice("Input", { prompt: "Prompt", form: "2PC form" }, first, show);
  fill(drawer, el("header", null, el("h2", null, "Console"), panes, button("Close", closeConsole)), body);
  show(first);
}

/** The prompt takes the view's keyspace only here, so that it never changes under a line that is being typed. */
export function openConsole() {
  const keyspace = address().query.get("keyspace");
  if (keyspace && keyspace !== viewed) prompt.use(keyspace);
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
