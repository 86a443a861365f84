// Opens and closes the console's drawer. What it holds is loaded when it is first opened.

import { known } from "../core/poll.js";
import { byId, el, fill } from "../parts/dom.js";
import { button, note } from "../parts/widgets.js";
import { load, loaded, notLoaded } from "./modules.js";

export const PANES = "console/panes";

const drawer = byId("console");
/** @type {ReturnType<typeof import("../console/panes.js").panes> | null} */
let panes = null;
/** What had the focus before.
 * @type {Element | null} */
let opener = null;
/** The keys that are pressed while the panes load.
 * @type {string[] | null} */
let typedAhead = null;

/** Drops all that the last user has typed and seen. */
export function resetConsole() {
  panes = null;
  hideConsole();
  fill(drawer);
}

export function hideConsole() {
  [drawer.hidden, typedAhead] = [true, null];
}

/** @param {Child} aside @param {Child} [body] */
const draw = (aside, body) =>
  fill(drawer, el("header", null, el("h2", null, "Console"), aside, button("Close", closeConsole)), body);

export async function openConsole() {
  const { about } = known;
  if (!about) return;
  [opener, drawer.hidden] = [document.activeElement, false];
  /** @type {string[]} */
  const keys = (typedAhead = []);
  if (!loaded.has(PANES)) {
    draw(note("Loading…"));
    await load(PANES);
    if (typedAhead !== keys) return;
  }
  typedAhead = null;
  if (!loaded.has(PANES)) return draw(null, notLoaded("The console"));
  if (!panes) {
    panes = loaded.get(PANES).panes(about);
    draw(panes?.tabs, panes?.body);
  }
  panes?.enter(keys);
}

function closeConsole() {
  hideConsole();
  const isThere = opener !== document.body && opener?.isConnected;
  (isThere && opener instanceof HTMLElement ? opener : byId("main")).focus({ preventScroll: true });
}

export const toggleConsole = () => (drawer.hidden ? openConsole() : closeConsole());

addEventListener("keydown", (event) => {
  if (drawer.hidden || document.querySelector("dialog[open]")) return;
  if (event.key === "Escape") return closeConsole();
  if (!typedAhead || document.activeElement !== opener) return;
  const isShortcut = (event.ctrlKey && !event.altKey) || event.metaKey || /^F\d/.test(event.key);
  typedAhead.push(isShortcut ? "Unidentified" : event.key);
  if (!isShortcut) event.preventDefault();
});
