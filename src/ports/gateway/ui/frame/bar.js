// What every view shows: the verdict in the bar, the title and the icon; the load; the server and the user.

import { logOut, offerLogin } from "../core/api.js";
import { capital, nodePhrase, rate, sum } from "../core/format.js";
import { login } from "../core/login.js";
import { contact, follow, known } from "../core/poll.js";
import { latest } from "../core/series.js";
import { withCode } from "../parts/causes.js";
import { byId, el, update } from "../parts/dom.js";
import { levelOf } from "../parts/health.js";
import { badge, button, code, link, notice } from "../parts/widgets.js";

/** These stand on the browser's tab, whatever the page's theme is. */
const ICON_COLOURS = { good: "#12966f", warn: "#d98a00", bad: "#d92d20", info: "#77808a" };

let viewName = "";
/** Why the last health check failed, or "". */
let checkTrouble = "";
/** Stops polling the nodes for their request rates. That poll runs only while the history has no cluster-wide rate.
 * @type {(() => void) | null} */
let endStandIn = null;

/** @param {string} name */
export function nameView(name) {
  viewName = name;
  drawVerdict();
}

function drawVerdict() {
  // An old verdict must not pass for the present one.
  const health = contact.lostAt || checkTrouble || byId("main").hidden ? null : known.health;
  const level = health ? levelOf(health.state) : "info";
  const grade = health ? capital(health.state) : contact.lostAt ? "No contact" : checkTrouble && "Unknown";
  update(byId("grade"), badge(level, grade || "Checking"));
  byId("grade").title = health?.verdict ?? checkTrouble;
  const isBanner = level !== "good" && viewName !== "Overview";
  const words = health && [health.causes[0]?.text, health.impact].filter(Boolean).join(" ");
  update(byId("trouble"), words && isBanner && notice(level, withCode(words), " ", link("#/", "What to do")));
  document.title = [grade, viewName, "GTStore"].filter(Boolean).join(" · ");
  const [favicon, href] = [byId("favicon"), grade ? iconOf(level) : "/ui/icon.svg"];
  if (favicon.getAttribute("href") !== href) favicon.setAttribute("href", href);
}

/** A level's sign as an image.
 * @param {Level} level */
function iconOf(level) {
  const shapes = Array.from(byId(`icon-${level}`).children, (shape) => new XMLSerializer().serializeToString(shape));
  const look = `fill="${ICON_COLOURS[level]}" stroke="#fff" stroke-width="1.8" stroke-linecap="round"`;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16" ${look}>${shapes.join("")}</svg>`;
  return `data:image/svg+xml,${encodeURIComponent(svg)}`;
}

function drawRates() {
  const [stored, failed] = ["requests", "failed"].map((name) => latest(known.series?.series[name] ?? []));
  if (stored !== null) endStandIn?.();
  endStandIn = stored === null ? (endStandIn ?? follow("nodes", drawRates)) : null;
  const asked = stored ?? (known.nodes && sum(known.nodes.nodes, (row) => row.ops_per_second));
  update(
    byId("rates"),
    el("span", null, el("b", null, rate(asked)), " requests/s"),
    el(failed ? "span.bad" : "span", null, el("b", null, rate(failed)), " errors/s"),
  );
}

function drawServer() {
  if (!known.about) return;
  const { cluster, node, version, user, mode, exposed } = known.about;
  update(byId("name"), "Cluster ", el("code", { title: cluster }, cluster.slice(0, 8)));
  update(byId("served"), `Served by ${node ? nodePhrase(node) : "the manager"}, version ${version}`);
  const name = user ? el("b", null, user) : el("span.anonymous", null, "anonymous");
  const wayIn = mode !== "open" && button("Log in", offerLogin, ".main");
  update(byId("user"), name, user ? login.ticket && button("Log out", logOut) : wayIn);
  const warning = [
    el("strong", null, "This cluster is open. "),
    "Anybody who reaches it can read and write all keys. See ",
    code("gtstore help security"),
    ", or start the servers with --open if that is meant.",
  ];
  update(byId("exposed"), exposed && notice("warn", warning));
}

export function watchBar() {
  follow("about", drawServer);
  follow("health", (trouble) => {
    checkTrouble = trouble;
    drawVerdict();
    // The server's name comes with the health check.
    drawServer();
  });
  follow("series", drawRates);
  addEventListener("contact", drawVerdict);
}
