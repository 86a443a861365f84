// Loads the modules of a page or the drawer when they are first needed, and the others while the browser is idle.

import { contact } from "../core/poll.js";
import { el } from "../parts/dom.js";
import { button, notice } from "../parts/widgets.js";

/** The first view's own requests go first. */
const HEAD_START_MS = 1000;
const IDLE_MS = 200;

/** The exports of each module that has arrived, by its name, such as `data/keys`.
 * @type {Map<string, any>} */
export const loaded = new Map();

/** Resolves to whether the module has arrived.
 * @param {string} name */
export async function load(name) {
  try {
    loaded.set(name, await import(`../${name}.js`));
  } catch (error) {
    console.info(error);
  }
  return loaded.has(name);
}

/** A browser remembers a failed import, so only a reload tries it again.
 * @param {string} what */
export function notLoaded(what) {
  const reload = el("div.buttons", null, button("Reload", () => location.reload()));
  return notice("bad", `${what} could not be loaded. Reload once this server answers, or use another node.`, reload);
}

/** Loads modules while the browser is idle, so that their pages still open after the server has stopped.
 * @param {string[]} names */
export async function loadWhenIdle(names) {
  await new Promise((go) => setTimeout(go, HEAD_START_MS));
  for (const name of names.filter((it) => !loaded.has(it))) {
    if ("requestIdleCallback" in window) await new Promise((go) => requestIdleCallback(go, { timeout: IDLE_MS }));
    if (contact.lostAt || !(await load(name))) return;
  }
}
