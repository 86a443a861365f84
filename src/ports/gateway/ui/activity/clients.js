// The connections of all servers by address, user and protocol, and the button that closes them.

import { ask } from "../core/api.js";
import { bytes, count, counted, quoted, span } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { known, refresh } from "../core/poll.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, card, empty, note, notice, refusalNotice } from "../parts/widgets.js";
import { filterField, PROTOCOLS, servers, silence } from "./parts.js";

/** From this many bytes of unread replies on, a client is marked. */
const BEHIND_BYTES = 64 * 1024;

/** @param {RequestOrigin} origin */
const selector = ({ addr, protocol, user }) => queryOf({ addr, protocol, user });

/** @param {Page} page */
export function clients(page) {
  const [answer, gaps, rows] = [el("output"), el("div.stack"), el("div.stack")];
  const { field, passes } = filterField(page, "Address, user, protocol", draw);
  page.root.append(answer, gaps, card("Clients", el("div.activity-bar", null, field), rows));

  /** @param {ClientGroup} it */
  const action = (it) => el("button", { value: selector(it), click: () => disconnect(it, answer) }, "Disconnect");

  function draw() {
    const told = known.connections;
    update(gaps, silence(told));
    if (!told) return;
    // By name, so that no row moves under the pointer when a count changes.
    const shown = told.clients.filter((it) => passes(it.addr, it.user, it.protocol));
    shown.sort((a, b) => selector(a).localeCompare(selector(b), "en", { numeric: true }));
    if (!shown.length) return update(rows, empty("No client matches."));
    const list = table("Clients", shown, [
      { head: "Address", kind: "wide", cell: (it) => el("code.whole", null, it.addr) },
      shown.some((it) => it.user) && { head: "User", cell: (it) => it.user },
      { head: "Protocol", cell: protocol },
      { head: "Connections", kind: "number", cell: (it) => count(it.connections) },
      { head: "To", kind: "wide", cell: (it) => servers(it.nodes) },
      { head: "Oldest", kind: "number", cell: (it) => span(it.oldest_ms) },
      { head: "Requests", kind: "number", cell: (it) => bytes(it.received_bytes) },
      { head: "Replies", kind: "number", cell: replies },
      { head: "Action", cell: action },
    ]);
    update(rows, note(`${counted(told.connections, "open connection")}, this page's included.`), list);
  }
  page.follow(["connections"], draw);
}

/** @param {ClientGroup} it */
const protocol = (it) =>
  PROTOCOLS[it.protocol] + (it.encrypted ? `, ${it.encrypted < it.connections ? "partly " : ""}TLS` : "");

/** @param {ClientGroup} it */
const replies = (it) => [
  bytes(it.sent_bytes),
  it.queued_bytes >= BEHIND_BYTES && el("div", null, badge("warn", `${bytes(it.queued_bytes)} unread`)),
];

/** @param {ClientGroup} drawn @param {HTMLElement} answer */
async function disconnect(drawn, answer) {
  const it = known.connections?.clients.find((now) => selector(now) === selector(drawn)) ?? drawn;
  const isAgreed = await confirmAction({
    title: `Disconnect ${it.user ? `${it.user} at ` : ""}${it.addr}?`,
    effect:
      `This closes ${counted(it.connections, `${PROTOCOLS[it.protocol]} connection`)} (${servers(it.nodes)}). ` +
      "Requests in flight get no reply, and may still be applied. Most clients connect again at once.",
    command:
      `gtstore disconnect ${quoted(it.addr ?? "")} --protocol ${it.protocol}` +
      (it.user ? ` --of ${quoted(it.user)}` : ""),
    verb: "Yes, disconnect",
  });
  if (!isAgreed) return;
  try {
    const told = await ask("POST", `/v1/activity/disconnect?${selector(it)}`);
    fill(answer, notice("good", `Closed ${counted(told.closed, "connection")}.`), silence(told));
  } catch (error) {
    fill(answer, refusalNotice(error));
  }
  refresh("connections");
}
