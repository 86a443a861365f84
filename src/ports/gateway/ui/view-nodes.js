// Nodes: one row each, with state, load and data.

import { el, table } from "./dom.js";
import { bytes, count, latency, span } from "./format.js";
import { nodeLabel, noNodes, standing, standingSign } from "./standing.js";

const DISK = { ok: "has room", low: "nearly full", full: "full" };

export function nodes(page) {
  const rows = table(
    "All nodes of the cluster",
    [
      {
        head: "Node",
        text: ({ id, name, addr, zone }) => `${id} ${name} ${addr} ${zone}`,
        build: ({ id, name, addr, zone }) =>
          el("span.named", null, nodeLabel({ id, name }), el("small", null, zone ? `${addr}, ${zone}` : addr)),
      },
      { head: "State", text: (node) => standing(node).words, build: standingSign },
      {
        head: "Heard",
        number: true,
        optional: true,
        hint: "Since the node was last heard of",
        text: ({ heard_ms_ago: ago }) => (ago == null ? "–" : `${span(ago)} ago`),
      },
      {
        head: "Operations",
        number: true,
        text: ({ ops_per_second: rate }) => (rate == null ? "–" : `${count(rate)} /s`),
      },
      {
        head: "p50",
        number: true,
        hint: "Median latency of its requests",
        text: (node) => latency(node.p50_us),
      },
      {
        head: "p99",
        number: true,
        hint: "99th percentile of its requests' latency",
        text: (node) => latency(node.p99_us),
      },
      { head: "Sectors", number: true, text: ({ sectors }) => count(sectors) },
      { head: "Keys", number: true, text: ({ keys }) => count(keys) },
      { head: "Data", number: true, text: (node) => bytes(node.bytes) },
      {
        head: "Hints",
        number: true,
        hint: "Hints that it holds for nodes that have missed writes",
        text: (node) => bytes(node.hint_bytes),
      },
      {
        head: "Disk",
        text: ({ disk, damaged }) => (damaged ? `${count(damaged)} sectors damaged` : (DISK[disk] ?? "–")),
      },
    ],
    ({ id }) => id,
  );
  const nothing = el("div");
  page.root.append(nothing, rows.node);

  let chosen = Number(page.path);
  page.follow("nodes", ({ nodes }) => {
    rows.node.hidden = !nodes.length;
    nothing.replaceChildren(...(nodes.length ? [] : [noNodes()]));
    rows.update(nodes);
    const row = rows.row(chosen);
    row?.classList.add("chosen");
    row?.scrollIntoView({ block: "nearest" });
    chosen = null;
  });
}
