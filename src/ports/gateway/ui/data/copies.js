// A traced read of one key, folded: who was asked when, how long each took, and which versions each had.

import { get, refusalOf } from "../core/api.js";
import { latency, nodes, UNKNOWN } from "../core/format.js";
import { keyRoute, queryOf } from "../core/keys.js";
import { el, fill } from "../parts/dom.js";
import { memberOf, nodeLink } from "../parts/health.js";
import { table } from "../parts/table.js";
import { badge, button, link, note } from "../parts/widgets.js";
import { read as readKey } from "./versions.js";

/** @typedef {{node: number, role: string, asked_us: number, answered_us: number | null, dots: string[]}} Step */
/** @typedef {{ms: number, steps: Step[]}} Trace */

/** The roles that should hold a complete copy. */
const HOLDERS = ["coordinator", "replica"];
/** Whether the trace was left unfolded. The next key's trace starts in the same state. */
let isUnfolded = false;

/** @param {Place} place */
export function copies(place) {
  const rows = el("div.stack");
  const body = el("div.stack", null, rows, el("div", null, button("Read again", read)));
  const node = el("details", { open: isUnfolded, hidden: true, toggle: read }, el("summary", null, "Copies"), body);

  async function read() {
    isUnfolded = node.open;
    if (!node.open) return;
    try {
      /** @type {{sector: number, owners: {id: number}[]}} */
      const { sector, owners } = await get(keyRoute("owners/", place));
      const ids = owners.map(({ id }) => id);
      // The trace comes first, because a read repairs what differs.
      const [trace, found] = [await traceAll(place, ids), await readKey(place)];
      const where = link(`#/cluster/ring/${sector}?${queryOf({ keyspace: place.keyspace })}`, `sector ${sector}`);
      const words = note("In ", where, `, on ${nodes(ids)}. The read took ${latency(trace.ms * 1000)}.`);
      fill(rows, words, traceTable(trace, found));
    } catch (error) {
      fill(rows, note(`The copies could not be read: ${refusalOf(error).message}.`));
    }
  }
  return { node, read };
}

/** Waits for every owner that is up. Waiting for more would count as a failed request.
 * @param {Place} place @param {number[]} owners @returns {Promise<Trace>} */
function traceAll(place, owners) {
  const up = owners.filter((id) => memberOf(id)?.state === "up").length;
  const byDefault = () => get(keyRoute("trace/", place));
  if (up <= owners.length / 2) return byDefault();
  // An owner may have failed since the last health check.
  return get(keyRoute("trace/", place, { r: `${up}` })).catch(byDefault);
}

/** The owners of a strong key confirm their leader, and report no dots.
 * @param {Trace} trace @param {Found} found */
function traceTable({ ms, steps }, found) {
  const current = currentOf(steps, found);
  /** @param {Step} step */
  const held = ({ answered_us: answered, role, dots }) => {
    if (answered === null || role === "forwarder") return UNKNOWN;
    // A fallback has only the writes made while the owner was away.
    const isRight = inOrder(dots) === current || (role === "fallback" && !dots.length);
    const text = inOrder(dots) || "none";
    return isRight ? text : badge("warn", `${text} (differs)`);
  };
  return table("What each node did", steps, [
    { head: "Node", cell: ({ node }) => nodeLink(node) },
    { head: "Role", cell: ({ role }) => role },
    !found.version && { head: "Dots", kind: "wide", hint: "node.incarnation:write", cell: held },
    {
      head: "Took",
      kind: "number",
      cell: (step) => (step.answered_us === null ? "no answer yet" : latency(step.answered_us - step.asked_us)),
    },
    { head: "When", kind: "wide", cell: (step) => bar(step, Math.max(ms * 1000, 1)) },
  ]);
}

/** The dots that owners should hold: those that a read returns, and those that most owners have. The latter are
 * tombstones and expired values.
 * @param {Step[]} steps @param {Found} found */
function currentOf(steps, { versions }) {
  const read = versions.map(({ dot }) => dot);
  const answers = steps.filter((step) => step.answered_us !== null && HOLDERS.includes(step.role));
  const whole = answers.filter(({ dots }) => read.every((dot) => dots.includes(dot))).map(({ dots }) => inOrder(dots));
  const votes = whole.map((held) => whole.filter((other) => other === held).length);
  return whole[votes.indexOf(Math.max(...votes))] ?? inOrder(read);
}

/** @param {string[]} dots */
const inOrder = (dots) => [...dots].sort().join(", ");

/** When within the whole read the node was at work.
 * @param {Step} step @param {number} wholeUs */
function bar({ asked_us: asked, answered_us: answered }, wholeUs) {
  const part = el(answered === null ? "i.open" : "i");
  part.style.marginLeft = `${(100 * asked) / wholeUs}%`;
  part.style.width = `${Math.max((100 * ((answered ?? wholeUs) - asked)) / wholeUs, 1)}%`;
  return el("span.span", { "aria-hidden": "true" }, part);
}
