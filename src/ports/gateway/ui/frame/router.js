// Opens the page that the URL names, and draws the tabs.

import { address, remember } from "../core/address.js";
import { follow, known } from "../core/poll.js";
import { byId, el, fill, icon, update } from "../parts/dom.js";
import { code, empty, note, notice } from "../parts/widgets.js";
import { nameView } from "./bar.js";
import { openConsole } from "./drawer.js";
import { load, loaded, notLoaded } from "./modules.js";
import { exportOf, isAllowed, moduleOf, resolve, ROUTES } from "./views.js";

/** @typedef {import("./views.js").Route} Route */

const main = byId("main");
/** What ends the open page's subscriptions.
 * @type {(() => void)[]} */
const endings = [];
/** @type {{route: Route, navigate: Navigate | void} | null} */
let opened = null;

export function closeView() {
  for (const end of endings.splice(0)) end();
  opened = null;
  fill(main);
}

export function openView() {
  const { path, query } = address();
  // A follower of the earlier two-phase-commit store starts with the console open, which has that store's form.
  const wantsConsole = path === "console" || (!location.hash && known.about?.role === "follower");
  const { route, rest } = resolve(path);
  remember({}, rest ? `${route.path}/${rest}` : route.path);
  if (opened?.route === route && opened.navigate) return opened.navigate(rest, query);
  if (opened) main.focus({ preventScroll: true });
  closeView();
  scrollTo(0, 0);
  const [troubles, root] = [el("div.stack"), el("div.view")];
  fill(main, el("header", null, el("h1", null, route.view), pageTabs(route)), troubles, root);
  update(byId("tabs"), viewTabs(route));
  nameView(route.title);
  const need = route.role ? ["the role ", code(route.role)] : "the right to read all keys";
  /** @type {((page: Page) => Navigate | void) | undefined} */
  const open = loaded.get(moduleOf(route))?.[exportOf(route)];
  opened = { route, navigate: undefined };
  if (!isAllowed(route)) fill(root, empty("You may not use this.", "It needs ", need, "."));
  else if (open) opened.navigate = open({ root, path: rest, query, ...ties(troubles) });
  else openOnceLoaded(route, root);
  if (wantsConsole) openConsole();
}

/** @param {Route} route @param {HTMLElement} root */
async function openOnceLoaded(route, root) {
  fill(root, note("Loading…"));
  await load(moduleOf(route));
  if (!root.isConnected) return;
  if (!loaded.get(moduleOf(route))?.[exportOf(route)]) return fill(root, notLoaded("This page"));
  closeView();
  openView();
}

/** A page's subscriptions. `box` shows why a subject is unavailable.
 * @param {HTMLElement} box @returns {Pick<Page, "until" | "follow" | "onTheme">} */
function ties(box) {
  /** @type {Record<string, string>} */
  const troubles = {};
  return {
    until: (end) => endings.push(end),
    follow(names, draw) {
      for (const name of names) {
        const end = follow(name, (trouble) => {
          troubles[name] = trouble;
          const first = Object.values(troubles).find(Boolean);
          update(box, first && notice("warn", `Part of this cannot be shown: ${first}.`));
          draw(known);
        });
        endings.push(end);
      }
      draw(known);
    },
    onTheme(redraw) {
      addEventListener("theme", redraw);
      endings.push(() => removeEventListener("theme", redraw));
    },
  };
}

/** @param {string} path @param {boolean} isOpen @param {Child[]} label */
const tab = (path, isOpen, ...label) => el("a", { href: `#/${path}`, "aria-current": isOpen && "page" }, label);

/** @param {Route} open */
function viewTabs(open) {
  const firsts = ROUTES.filter(isAllowed).filter(({ view }, at, all) => all[at - 1]?.view !== view);
  return firsts.map(({ view, path }) => tab(path, view === open.view, icon(view.toLowerCase()), view));
}

/** @param {Route} open */
function pageTabs(open) {
  const pages = ROUTES.filter((route) => route.view === open.view && isAllowed(route));
  const tabs = pages.map((route) => tab(route.path, route === open, route.title));
  return open.title !== open.view && el("nav.pages", { "aria-label": open.view }, tabs);
}

export function watchAddress() {
  // The first page loads while the server is asked for the user's rights.
  load(moduleOf(resolve(address().path).route));
  addEventListener("hashchange", () => opened && openView());
  // The fragment selects the view, so following this link would open another one.
  byId("skip").addEventListener("click", (event) => {
    event.preventDefault();
    main.focus();
  });
}
