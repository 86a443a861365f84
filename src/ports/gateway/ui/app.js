// Starts the web console.
//
//   core/     requests, polling, rights and formats; it makes no elements
//   parts/    elements that several views use
//   frame/    what surrounds every view: routes, the bar, search, login
//   others    one directory for each view; frame/views.js lists their pages, which are loaded on demand
//
// The crate's build.rs embeds every file here whose media type it knows.

import { drafts } from "./core/drafts.js";
import { follow, known, refresh } from "./core/poll.js";
import { watchBar } from "./frame/bar.js";
import { watchContact } from "./frame/contact.js";
import { hideConsole, PANES, resetConsole, toggleConsole } from "./frame/drawer.js";
import { watchLogin } from "./frame/login.js";
import { loadWhenIdle } from "./frame/modules.js";
import { closeView, openView, watchAddress } from "./frame/router.js";
import { openSearch } from "./frame/search.js";
import { watchTheme } from "./frame/theme.js";
import { isAllowed, moduleOf, ROUTES } from "./frame/views.js";
import { byId, el, fill, icon } from "./parts/dom.js";
import { notice } from "./parts/widgets.js";

const TOOLS = [
  { name: "Search", key: "/", use: openSearch },
  { name: "Console", key: "`", use: toggleConsole },
];

/** The server and the user that the page was last set up for.
 * @type {About | undefined} */
let introduced;
/** The rights that the open view was drawn for, as JSON. */
let drawnFor = "";
/** The revision of the last events.
 * @type {number | undefined} */
let lastEvent;

/** Sets the page up once the server has said who the user is. Views wait for this, because the user's rights decide
 * what they offer.
 * @param {string} trouble */
function introduce(trouble) {
  const [{ about }, main] = [known, byId("main")];
  if (main.hidden) return;
  if (!about) return fill(main, trouble && notice("warn", `Nothing can be shown yet: ${trouble}.`));
  // Another cluster or program at this address needs its own page.
  if (introduced && (introduced.cluster !== about.cluster || introduced.version !== about.version)) location.reload();
  if (introduced?.user !== about.user || introduced.role !== about.role) {
    drafts.clear();
    resetConsole();
  }
  introduced = about;
  loadWhenIdle([PANES, ...ROUTES.filter(isAllowed).map(moduleOf)]);
  if (drawnFor === JSON.stringify(about.rights)) return;
  drawnFor = JSON.stringify(about.rights);
  closeView();
  openView();
}

/** Refreshes the health and the keyspaces when there is a new event. Events are cheap to poll, so they are polled most
 * often. */
function noteEvents() {
  const before = lastEvent;
  lastEvent = known.events?.revision;
  if (before === undefined || before === lastEvent) return;
  refresh("health");
  refresh("keyspaces");
}

/** @param {KeyboardEvent} event */
function useShortcut(event) {
  const isTyping = event.target instanceof Element && event.target.closest("input, textarea, select, dialog[open]");
  const tool = TOOLS.find(({ key }) => key === event.key);
  if (!tool || isTyping || event.defaultPrevented || event.ctrlKey || event.metaKey || !drawnFor) return;
  event.preventDefault();
  tool.use();
}

for (const { name, key, use } of TOOLS) {
  const props = { click: use, "aria-label": name, "aria-keyshortcuts": key };
  byId("tools").append(el("button", props, icon(name.toLowerCase()), el("span", null, name), el("kbd", null, key)));
}
addEventListener("keydown", useShortcut);
// Warn before unsaved drafts are lost, except at a logout, which clears `drawnFor`.
addEventListener("beforeunload", (event) => drafts.size > 0 && drawnFor && event.preventDefault());
watchTheme();
watchAddress();
watchLogin(() => {
  drawnFor = "";
  hideConsole();
  closeView();
});
follow("about", introduce);
watchBar();
watchContact();
follow("events", noteEvents);
// The search and the prompt complete their names on every view.
follow("keyspaces", () => {});
