// The page: its tabs, its address, its colours, and whether its server answers.

import { get, hasLogin } from "./api.js";
import { follow, followContact, refreshAll } from "./cluster.js";
import { el, notice, setText } from "./dom.js";
import { clock, nodes, span } from "./format.js";
import { showAccess, watchLogin } from "./login.js";
import { charts } from "./view-charts.js";
import { console_ } from "./view-console.js";
import { events } from "./view-events.js";
import { faults } from "./view-faults.js";
import { keys } from "./view-keys.js";
import { nodes as nodesView } from "./view-nodes.js";
import { overview } from "./view-overview.js";
import { ring } from "./view-ring.js";
import { transactions } from "./view-transactions.js";
import { transfers } from "./view-transfers.js";

/** The views, by the first URL segment after `#/`. */
const VIEWS = {
  "": { title: "Overview", open: overview },
  ring: { title: "Ring", open: ring },
  nodes: { title: "Nodes", open: nodesView },
  charts: { title: "Charts", open: charts },
  transfers: { title: "Transfers and hints", open: transfers },
  keys: { title: "Keys", open: keys },
  transactions: { title: "Transactions", open: transactions },
  events: { title: "Events", open: events },
  console: { title: "Console", open: console_ },
  faults: { title: "Faults", open: faults },
};

const main = document.getElementById("main");
const tabs = document.getElementById("tabs");
/** Functions that cancel the open view's subscriptions. */
let endings = [];
/** The open view's name, and its handler for changes to the rest of the URL. */
let opened = { name: null, go: null };

/** A view's context: the `root` element, the URL's `path` and `query`, and subscriptions that end with the view. */
function page(root, path, query) {
  const until = (end) => endings.push(end);
  return {
    root,
    path,
    query,
    until,
    follow: (name, show) => until(follow(name, show, refusals(root))),
    onTheme: (redraw) => {
      addEventListener("theme", redraw);
      until(() => removeEventListener("theme", redraw));
    },
  };
}

/** Shows an error in a view for as long as its data is unavailable. */
function refusals(root) {
  const box = el("div");
  root.before(box);
  return (reason) =>
    box.replaceChildren(...(reason ? [notice("warn", `Part of this cannot be shown: ${reason}.`)] : []));
}

/** Opens the view that the URL names. If it is already open, it only receives the rest of the URL. */
function show() {
  const [address, search] = location.hash.replace(/^#\/?/, "").split("?");
  const [first, ...rest] = address.split("/");
  const [path, query] = [rest.join("/"), new URLSearchParams(search)];
  const name = Object.hasOwn(VIEWS, first) ? first : "";
  if (opened.name === name && opened.go) return opened.go(path, query);
  for (const end of endings.splice(0)) end();
  const { title, open } = VIEWS[name];
  const root = el("div.view");
  main.replaceChildren(el("h1", null, title), root);
  document.title = name ? `${title} · GTStore` : "GTStore";
  opened = { name, go: open(page(root, path, query)) };
  markTab();
  return undefined;
}

function drawTabs(faultsAllowed) {
  const names = Object.keys(VIEWS).filter((name) => name !== "faults" || faultsAllowed);
  tabs.replaceChildren(...names.map((name) => el("a", { href: `#/${name}` }, VIEWS[name].title)));
  markTab();
}

function markTab() {
  for (const link of tabs.children) {
    if (link.hash !== `#/${opened.name}`) {
      link.removeAttribute("aria-current");
      continue;
    }
    link.setAttribute("aria-current", "page");
    // Scroll only the tabs: the page may have scrolled to the URL's target.
    tabs.scrollLeft = link.offsetLeft - tabs.offsetLeft - (tabs.clientWidth - link.offsetWidth) / 2;
  }
}

// Colours.

const theme = document.getElementById("theme");
const isDark = matchMedia("(prefers-color-scheme: dark)");

function applyTheme() {
  if (theme.value === "auto") delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = theme.value;
  dispatchEvent(new Event("theme"));
}

// A browser that blocks site data throws at any use of `localStorage`. The theme is then not remembered.
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

function watchTheme() {
  theme.value = withStorage((storage) => storage.getItem("theme")) ?? "auto";
  theme.addEventListener("change", () => {
    withStorage((storage) => storage.setItem("theme", theme.value));
    applyTheme();
  });
  isDark.addEventListener("change", applyTheme);
  applyTheme();
}

// The server.

const GOOD_NEWS_MS = 8000;
let about = null;

function serverName() {
  return about?.node ? `Node ${about.node}` : about ? "The manager" : "The server";
}

function tell(level, title, text) {
  document.getElementById("contact").replaceChildren(notice(level, el("strong", null, title), " ", text));
}

function watchContact() {
  const box = document.getElementById("contact");
  let lostSince = null;
  followContact(({ lostAt, heardAt }) => {
    document.body.classList.toggle("stale", Boolean(lostAt));
    if (lostAt) {
      lostSince = lostAt;
      const asOf = heardAt ? `What you see is from ${clock(heardAt)} and is not being updated. ` : "";
      tell(
        "bad",
        `${serverName()} does not answer.`,
        `It serves this web console. ${asOf}` +
          "Retrying. The cluster may be well without it: every other node serves the web console too.",
      );
      return;
    }
    tell(
      "good",
      `${serverName()} is back.`,
      `It was away for ${span(Date.now() - lostSince)}. All here is up to date again.`,
    );
    setTimeout(() => {
      if (!document.body.classList.contains("stale")) box.replaceChildren();
    }, GOOD_NEWS_MS);
    introduce();
  });
}

/** Identifies the server. A different cluster or program at this address needs its own page. */
async function introduce() {
  let answer;
  try {
    answer = await get("/v1/about");
  } catch {
    return;
  }
  if (about && (about.cluster !== answer.cluster || about.version !== answer.version)) location.reload();
  // A follower's page is its console.
  if (!about && answer.role === "follower" && !location.hash) location.replace("#/console");
  about = answer;
  showAccess(about, hasLogin());
  const by = about.node ? nodes([about.node]) : "the manager";
  setText(document.getElementById("served"), `Served by ${by}, version ${about.version}`);
  const faults = await get("/v1/cluster/faults").catch(() => ({ nodes: [] }));
  drawTabs(faults.nodes.length > 0);
}

addEventListener("hashchange", () => {
  const before = opened;
  show();
  if (opened === before) return;
  main.focus({ preventScroll: true });
  scrollTo(0, 0);
});
// The fragment selects the view, so following this link would open another view.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
drawTabs(false);
watchTheme();
watchLogin(() => {
  // The view has asked in vain, so it starts afresh.
  opened = { name: null, go: null };
  show();
  refreshAll();
  introduce();
});
watchContact();
show();
introduce();
