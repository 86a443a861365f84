// The mode, the servers and clients that are not ready for a secure cluster, and closing or opening it.

import { counted, nodes, span, UNKNOWN } from "../core/format.js";
import { known, refresh } from "../core/poll.js";
import { el, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, button, card, empty, note, notice } from "../parts/widgets.js";
import { askChange, change, confirmChange, tell } from "./actions.js";
import { checkbox, serverName } from "./controls.js";

const CLIENTS_MAX = 200;
const NAMED_MAX = 8;

/** @type {import("../parts/table.js").Column<UnreadyClient>[]} */
const CLIENTS = [
  { head: "Address", cell: (it) => el("span.named", null, it.address, el("small", null, it.protocol)) },
  { head: "Lacks", cell: (it) => [it.anonymous && badge("warn", "a login"), " ", it.plain && badge("warn", "TLS")] },
  { head: "Last request", cell: (it) => `${span(it.idle_ms)} ago${it.connected ? ", connected" : ""}` },
];

/** @type {import("../parts/table.js").Column<GuardedServer>[]} */
const SERVERS = [
  { head: "Server", cell: serverName },
  { head: "Certificate", cell: (it) => (isAway(it) ? badge("bad", "away") : yes(it.certificate)) },
  { head: "Has the latest rules", cell: (it) => (it.confirmed === null || isAway(it) ? UNKNOWN : yes(it.confirmed)) },
];

/** @param {GuardedServer} server */
const isAway = ({ certificate }) => certificate === null;

/** @param {Maybe<boolean>} isSo */
const yes = (isSo) => (isSo ? badge("good", "yes") : badge("warn", "no"));

/** Each client once, whichever servers it uses, the latest first.
 * @param {GuardedServer[]} servers */
function clientsOf(servers) {
  /** @type {Map<string, UnreadyClient>} */
  const merged = new Map();
  for (const it of servers.flatMap(({ clients }) => clients ?? []).sort((a, b) => a.idle_ms - b.idle_ms)) {
    const key = [it.address, it.protocol, it.anonymous, it.plain].join();
    const first = merged.get(key) ?? it;
    merged.set(key, { ...first, connected: first.connected || it.connected });
  }
  return [...merged.values()];
}

/** @param {GuardedServer[]} servers */
function unasked(servers) {
  const names = servers.filter(({ clients }) => !clients).map(serverName).join(", ");
  return names && notice("warn", `The clients of these servers are not known: ${names}.`);
}

/** @param {string} path @param {object} [body] */
async function setMode(path, body) {
  await change("POST", path, body);
  refresh("about");
}

function close() {
  if (!known.security) return;
  const { servers, mode } = known.security;
  const unready = servers.flatMap(({ node, certificate }) => (node && !certificate && mode === "mixed" ? [node] : []));
  const plain = checkbox("Allow logins without TLS", false, "as behind a proxy that terminates TLS");
  const force = checkbox(`Lock out ${nodes(unready)}`, false, "away, or without a certificate");
  function preview() {
    const needsTls = !plain.box.checked;
    const refused = clientsOf(known.security?.servers ?? []).filter((it) => it.anonymous || needsTls);
    const names = refused.slice(0, NAMED_MAX).map((it) => `${it.address} (${it.protocol})`).join(", ");
    const more = refused.length > NAMED_MAX ? " and others" : "";
    const effect = [
      `Every client needs a login${needsTls ? " and TLS" : ""} from now on.`,
      `This cuts off ${names ? `${counted(refused.length, "client")}: ${names}${more}` : "no known client"}.`,
      needsTls && location.protocol === "http:" ? "This page must be opened again over https." : "",
    ];
    const command = `gtstore security close${needsTls ? "" : " --allow-plain"}${force.box.checked ? " --force" : ""}`;
    return { effect: effect.join(" "), command };
  }
  async function submit() {
    await setMode("close", { allow_plain: plain.box.checked, force: force.box.checked });
    tell("good", "Closed the cluster.");
  }
  const fields = [plain.label, unready.length > 0 && force.label, unasked(servers)];
  askChange({ title: "Close the cluster", verb: "Close cluster", fields, preview, submit });
}

function open() {
  const effect = "Anybody who reaches a port may then read and write all keys, and change the cluster.";
  const question = { title: "Open the cluster?", effect, command: "gtstore security open", verb: "Open cluster" };
  confirmChange({ ...question, name: "open" }, () => setMode("open"), "Opened the cluster.");
}

/** @param {Subjects["security"]} status */
function modeCard({ mode, allow_plain: allowsPlain }) {
  const isClosed = mode === "closed";
  const words = isClosed
    ? [badge("good", "secure"), ` Every client needs a login${allowsPlain ? ", but may do without" : " and"} TLS.`]
    : [badge("warn", "mixed"), " Logins work, but anybody still gets in until the cluster is closed."];
  const closing = allowsPlain && button(isClosed ? "Require TLS" : "Close the cluster", close, ".main");
  const buttons = el("div.buttons", null, closing, isClosed && button("Open the cluster", open, ".danger"));
  return card("Mode", buttons, el("p", null, words));
}

/** @param {GuardedServer[]} servers */
function clientCard(servers) {
  const [clients, title] = [clientsOf(servers), "Clients without a login or TLS"];
  const none = empty("None.", "No such client has read or written keys in the last 10 minutes.");
  const more = clients.length > CLIENTS_MAX && note(`The latest ${CLIENTS_MAX} of ${clients.length}`);
  const body = clients.length ? table(title, clients.slice(0, CLIENTS_MAX), CLIENTS) : none;
  return card(title, more, unasked(servers), body);
}

/** @param {Page} page */
export function security({ root, follow }) {
  follow(["security"], ({ security: status }) => {
    if (!status) return;
    const servers = card("Servers", null, table("Servers", status.servers, SERVERS));
    update(root, modeCard(status), status.allow_plain && clientCard(status.servers), servers);
  });
}
