// The Access view's pages, and what stands in their place where a node cannot serve them, or without TLS.
/// <reference path="types.d.ts" />

import { address } from "../core/address.js";
import { get, refusalOf } from "../core/api.js";
import { nodes } from "../core/format.js";
import { known } from "../core/poll.js";
import { el, fill, update } from "../parts/dom.js";
import { card, code, note, notice } from "../parts/widgets.js";
import { outcome } from "./actions.js";
import { audit } from "./audit.js";
import { certificates } from "./certificates.js";
import { security } from "./security.js";
import { tokens } from "./tokens.js";
import { users } from "./users.js";

/** @type {Record<string, (page: Page) => void>} */
const PAGES = { users, tokens, certificates, audit, security };
const STEPS = [
  ["Make a CA, and restart the manager with it.", "gtstore certs init tls\ngtstore-manager --tls tls ..."],
  [
    "Restart one node after another with an invitation. In between, wait until the cluster is healthy.",
    "export GTSTORE_INVITATION=$(gtstore --tls tls/admin certs invite node NAME)\ngtstore-storage --tls DIR ...",
  ],
  ["Give admin a password, and log in at the manager's web console over https.", "gtstore --tls tls/admin user passwd"],
  ["Add users here, give each client its login and ca.pem, and close the cluster under Security."],
];

/** @param {Page} page */
export function access(page) {
  const open = PAGES[address().path.split("/")[1]];
  if (known.about?.mode === "open") unsecured(page);
  else if (known.about?.node) atNode(page, open);
  else framed(page, open);
}

/** A node passes /v1/access on to a manager, except during an upgrade and for a login by certificate.
 * @param {Page} page @param {(page: Page) => void} open */
async function atNode(page, open) {
  let isShown = true;
  page.until(() => (isShown = false));
  const answer = await get("/v1/access/tokens").catch(refusalOf);
  if (!isShown) return;
  if (answer.code === "manager_only") elsewhere(page);
  else framed(page, open);
}

/** @param {Page} page @param {(page: Page) => void} open */
function framed(page, open) {
  const [lag, root] = [el("div.stack"), el("div.stack.access")];
  fill(page.root, lag, outcome, root);
  fill(outcome);
  // Clear the last action's outcome when the page is left, since it may show a secret.
  page.until(() => fill(outcome));
  page.follow(["security"], ({ security }) => update(lag, security && lagNotices(security.servers)));
  open({ ...page, root });
}

/** The manager does not know which rules a node has while that is away.
 * @param {GuardedServer[]} servers */
function lagNotices(servers) {
  const away = servers.flatMap(({ node, certificate }) => (node && certificate === null ? [node] : []));
  const late = servers.flatMap(({ node, confirmed }) => (node && !confirmed && !away.includes(node) ? [node] : []));
  const delay = "Changes of access take effect there only once contact is back.";
  return [
    away.length > 0 && notice("info", `The manager has no contact with ${nodes(away)}. ${delay}`),
    late.length > 0 && notice("warn", `The latest rules are not confirmed by ${nodes(late)}, and may not apply there.`),
  ];
}

/** @param {Page} page */
function elsewhere({ root, follow }) {
  follow(["targets"], ({ targets }) => {
    const addrs = targets?.flatMap((it) => (it.labels.gtstore_node === "manager" ? it.targets : []));
    const links = addrs?.map((addr) =>
      el("a.button", { href: `${location.protocol}//${addr}/${location.hash}` }, `Open the manager at ${addr}`),
    );
    const why = "A node cannot pass this on to a manager during an upgrade, or for a login by certificate.";
    const none = notice("warn", "No manager with an HTTP port answers. See ", code("gtstore help user"), ".");
    const body = [el("p", null, why, " You log in again there."), el("div.buttons", null, links)];
    update(root, card("This is done at a manager", null, body, links?.length === 0 && none));
  });
}

/** @param {Page} page */
function unsecured({ root }) {
  const steps = STEPS.map(([text, command]) => el("li", null, text, command && el("pre", null, command)));
  const more = note("To try it first, run ", code("gtstore dev --secure"), ". See ", code("gtstore help certs"), ".");
  fill(
    root,
    notice("warn", el("strong", null, "This server runs without TLS. "), "Anybody who reaches it may do everything."),
    card("Secure the cluster while it serves", null, el("ol.securing", null, steps), more),
  );
}
