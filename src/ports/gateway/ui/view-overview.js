// Overview: health, activity and data size.

import { chart } from "./chart.js";
import { el, setText, sign } from "./dom.js";
import { bytes, count, latency, perSecond, rate } from "./format.js";
import { nodeLabel, noNodes, standing } from "./standing.js";

/** One statistic, with its name above and its explanation below. */
function tile(name, href) {
  const value = el("p.value", null, "–");
  const note = el("p.note");
  const heading = el("p.name", null, name);
  const node = el("a.tile", { href }, heading, value, note);
  return {
    node,
    set: (text, words, otherName) => {
      setText(heading, otherName ?? name);
      setText(value, text);
      setText(note, words);
    },
  };
}

export function overview(page) {
  const verdict = el("section.verdict", { "aria-live": "polite" });
  const tiles = {
    operations: tile("Operations", "#/charts"),
    reads: tile("Reads, p50", "#/charts"),
    writes: tile("Writes, p50", "#/charts"),
    keys: tile("Keys", "#/keys"),
    data: tile("Data", "#/nodes"),
    hints: tile("Hints", "#/transfers"),
    short: tile("Sectors short of copies", "#/ring"),
  };
  const line = el("div.spark", { "aria-hidden": "true" });
  tiles.operations.node.append(line);
  tiles.operations.node.classList.add("wide");
  const nodes = el("ul.nodes");
  const facts = el("dl.facts");
  page.root.append(
    verdict,
    el(
      "section.tiles",
      null,
      Object.values(tiles).map(({ node }) => node),
    ),
    el("section", null, el("h2", null, "Nodes"), nodes),
    el("section", null, el("h2", null, "This cluster"), facts),
  );

  const spark = chart(line, {
    lines: [{ label: "Operations", colour: "accent" }],
    format: count,
    height: 60,
    bare: true,
  });
  page.until(spark.close);
  page.onTheme(spark.redraw);

  const shown = {};
  page.follow("health", (health) => {
    drawVerdict(verdict, health);
    const counted = (...kinds) =>
      health.findings.reduce((sum, { kind, count }) => sum + (kinds.includes(kind) ? count : 0), 0);
    // In a split cluster sectors lack a quorum, although all their copies are on nodes that are up.
    const [sectors, noQuorum] = [counted("short", "lost"), counted("no_quorum")];
    const isServed = !health.findings.some(({ kind }) => kind === "not_serving");
    if (!isServed) tiles.short.set("–", "none has an owner yet");
    else if (noQuorum > sectors) tiles.short.set(count(noQuorum), "too few owners in reach", "Sectors without a quorum");
    else tiles.short.set(count(sectors), sectors ? "some owners are away" : "every one has all its copies");
    shown.notes = notesOnNodes(health);
    drawNodes(nodes, shown);
  });
  page.follow("status", (status) => {
    drawStatus(tiles, status);
    shown.status = status;
    drawNodes(nodes, shown);
    drawFacts(facts, shown);
  });
  page.follow("keyspaces", (keyspaces) => {
    shown.keyspaces = keyspaces;
    drawFacts(facts, shown);
  });
  page.follow("load", (load) => {
    drawLoad(tiles, load);
    const asked = ({ reads, writes }) => (reads == null ? null : perSecond(reads + writes, load.step_ms));
    spark.draw(
      load.points.map(({ at_ms }) => at_ms / 1000),
      [load.points.map(asked)],
    );
  });
}

const STATES = {
  healthy: { level: "good", heading: "Healthy" },
  degraded: { level: "warn", heading: "Degraded" },
  unavailable: { level: "bad", heading: "Unavailable" },
};

function drawVerdict(box, { state, summary, findings }) {
  const { level, heading } = STATES[state];
  // The summary may be the first finding.
  const causes = findings.filter(({ text }) => !summary.includes(text));
  const advice = [...new Set(findings.map((finding) => finding.advice))];
  const key = JSON.stringify([state, summary, findings]);
  if (box.shown === key) return;
  box.shown = key;
  box.className = `verdict ${level}`;
  const effect = [el("h2", null, heading), el("p.effect", null, summary)];
  if (!findings.length) {
    box.replaceChildren(sign(level), el("div", null, effect));
    return;
  }
  // A finding with a duration changes at every poll, which must not close the advice.
  const isOpen = box.querySelector("details")?.open ?? false;
  box.replaceChildren(
    sign(level),
    el(
      "div",
      null,
      effect,
      el(
        "ul",
        null,
        causes.map(({ text }) => el("li", null, text)),
      ),
      el(
        "details",
        null,
        el("summary", null, "What to do"),
        advice.map((text) => el("p", null, text)),
      ),
    ),
  );
  box.querySelector("details").open = isOpen;
}

function sum(nodes, field) {
  return nodes.reduce((total, node) => total + (node[field] ?? 0), 0);
}

function drawStatus(tiles, { nodes, n }) {
  const copies = sum(nodes, "keys");
  tiles.keys.set(
    copies ? `≈ ${count(copies / n)}` : "0",
    copies ? `${count(copies)} copies` : "none is stored",
  );
  tiles.data.set(bytes(sum(nodes, "bytes")), "all copies together");
  const owed = sum(nodes, "hint_bytes");
  tiles.hints.set(
    owed ? bytes(owed) : "none",
    owed ? "held for nodes that are away" : "no node has missed anything",
  );
}

function drawLoad(tiles, { points, step_ms: step }) {
  const last = points.at(-1);
  const second = (value) => perSecond(value, step);
  if (!last) return tiles.operations.set("–", "counted every 5 seconds");
  const { reads, writes, failed } = last;
  const parts = [
    `${rate(second(reads))} reads`,
    `${rate(second(writes))} writes`,
    // A rate would round the few that matter to none.
    failed && `${count(failed)} failed in ${step / 1000} s`,
  ];
  tiles.operations.set(`${rate(second(reads + writes))} /s`, parts.filter(Boolean).join(", "));
  for (const [kind, name] of [
    ["read", "reads"],
    ["write", "writes"],
  ]) {
    const [half, most] = [last[`${kind}_p50_us`], last[`${kind}_p99_us`]];
    tiles[name].set(latency(half), half == null ? "none just now" : `p99 ${latency(most)}`);
  }
  return undefined;
}

/** By node: what the diagnosis knows of it beyond the view of the page's server. */
function notesOnNodes({ findings, sides }) {
  const words = { node: "heard by some only", disk_stalled: "disk stalled", disk: "disk full" };
  const split = sides.length > 1 ? sides : [];
  return new Map([
    ...split.flatMap(({ nodes }, at) => nodes.map((node) => [node, `side ${at + 1} of the split`])),
    ...findings.filter(({ kind }) => kind in words).map(({ kind, node }) => [node, words[kind]]),
  ]);
}

function drawNodes(box, { status, notes = new Map() }) {
  if (!status) return undefined;
  const nodes = status.nodes.map((node) => {
    const [seen, words] = [standing(node), notes.get(node.id)];
    const isNoted = words && (seen.level === "good" || words.endsWith("split"));
    return { id: node.id, name: node.name, ...(isNoted ? { level: "warn", words } : seen) };
  });
  const key = JSON.stringify(nodes);
  if (box.shown === key) return undefined;
  box.shown = key;
  if (!nodes.length) return box.replaceChildren(el("li.none", null, noNodes()));
  return box.replaceChildren(
    ...nodes.map(({ id, name, level, words }) =>
      el(
        "li",
        null,
        el(
          `a.${level}`,
          { href: `#/nodes/${id}` },
          sign(level),
          el("span", null, nodeLabel({ id, name })),
          el("small", null, words),
        ),
      ),
    ),
  );
}

function drawFacts(box, { status, keyspaces }) {
  if (!status) return;
  const keyspace = keyspaces?.find(({ name }) => name === "default");
  const facts = [
    ["Copies of each key", count(status.n)],
    ["Read and write quorum", keyspace ? `${keyspace.r} and ${keyspace.w} of ${keyspace.n}` : "–"],
    ["Sectors", count(status.sectors)],
    ["Table epoch", count(status.epoch)],
    ["Seen by", status.observer ? `node ${status.observer}` : "the manager"],
    ["Cluster", status.cluster],
  ];
  const key = JSON.stringify(facts);
  if (box.shown === key) return;
  box.shown = key;
  box.replaceChildren(
    ...facts.map(([name, value]) => el("div", null, el("dt", null, name), el("dd", null, value))),
  );
}
