// The table of answered requests, slow or followed, and the trace of one's key.

import { capital, count, latency, moment, nodeMention, UNKNOWN } from "../core/format.js";
import { keyAddress } from "../core/keys.js";
import { copies } from "../data/copies.js";
import { el } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, note } from "../parts/widgets.js";
import { keyLink, placeOf, PROTOCOLS, showDetails } from "./parts.js";

const AWAITED = { log_write: "its log's write or sync", disk_read: "a read from its disk", timer: "a timeout" };

/** @param {number} id */
const nodeLink = (id) => el("a.whole", { href: `#/cluster/nodes/${id}` }, nodeMention(id));

/** @param {Children} first @param {Child} second */
const twoLines = (first, second) => el("div.two-lines", null, el("span", null, first), el("small", null, second));

/** @param {string} caption @param {TimedRequest[]} requests */
export const requestTable = (caption, requests) =>
  table(caption, requests, [
    { head: "Request", kind: "wide", cell: command },
    { head: "Took", kind: "number", cell: (it) => latency(it.took_us), hint: "From when the node read it" },
    { head: "Time", cell: (it) => el("time", null, moment(it.at_ms)) },
    { head: "At", cell: (it) => nodeLink(it.node) },
    { head: "Waited for", kind: "wide", cell: wait, hint: "The last thing that the node needed to answer" },
    { head: "Client", kind: "wide", cell: client },
    { head: "Copies", cell: traceButton },
  ]);

/** @param {TimedRequest} it */
const client = (it) =>
  twoLines([it.user && `${it.user}, `, PROTOCOLS[it.protocol]], el("span.whole", null, it.addr));

/** @param {TimedRequest} it */
const command = (it) =>
  twoLines([el("b", null, it.command), " ", keyLink(it)], it.error && badge("bad", capital(it.error)));

/** @param {TimedRequest} it */
function wait({ awaited, awaited_node: peer, node, coordinator, batch, stall_us: stall }) {
  const more = [
    stall && `its process stalled for ${latency(stall)}`,
    coordinator && coordinator !== node && `forwarded to ${nodeMention(coordinator)}`,
    batch > 1 && `in a batch of ${count(batch)}`,
  ];
  const what = awaited === "node" ? nodeLink(peer ?? 0) : awaited && AWAITED[awaited];
  return twoLines(what ?? UNKNOWN, more.filter(Boolean).join("; "));
}

/** @param {TimedRequest} request */
function traceButton(request) {
  const place = placeOf(request);
  function click() {
    const { node } = copies(place);
    showDetails("Trace", note("A new read of ", keyLink(request), ", with the time that each owner takes now."), node);
    Object.assign(node, { hidden: false, open: true });
  }
  // The `value` names the key, so that a redraw by `update` does not reuse this button for another key.
  return place.path && el("button", { value: keyAddress(place), click }, "Trace");
}
