// The managers, and the state of a rolling upgrade with its next step.

import { ask } from "../core/api.js";
import { counted, nodes, UNKNOWN, withNames } from "../core/format.js";
import { known } from "../core/poll.js";
import { hasRole } from "../core/rights.js";
import { confirmAction } from "../parts/confirm.js";
import { el } from "../parts/dom.js";
import { levelOf } from "../parts/health.js";
import { table } from "../parts/table.js";
import { badge, card, code, note, notice } from "../parts/widgets.js";
import { actionButton } from "./outcome.js";

const NODES_NAMED_MAX = 6;

/** @param {number} id */
export const versionOf = (id) => known.upgrade?.servers.find(({ node }) => node === id)?.version ?? UNKNOWN;

/** @param {Manager[]} managers */
export function managersCard(managers) {
  const servers = known.upgrade?.servers.filter(({ node }) => node === null) ?? [];
  /** @param {Manager} manager */
  const serverOf = ({ addr }) => (managers.length > 1 ? servers.find((it) => it.addr === addr) : servers[0]);
  const rows = table("Managers", managers, [
    { head: "Manager", cell: (it) => [it.addr ?? serverOf(it)?.addr ?? "The manager", it.why && note(it.why)] },
    { head: "State", cell: ({ state }) => badge(levelOf(state), state) },
    { head: "Version", cell: (it) => serverOf(it)?.version ?? UNKNOWN },
  ]);
  const voters = managers.filter(({ state }) => levelOf(state) === "good").length;
  const votes = `${voters} of ${managers.length} vote, ${Math.floor(managers.length / 2) + 1} needed`;
  const more = note("Reads and writes go on without a manager. ", code("gtstore cluster managers"), " changes them.");
  return card("Managers", managers.length > 1 && note(votes), rows, more);
}

/** @param {Upgrade} upgrade */
export function upgradeCard({ level, step, advice, cautions, servers }) {
  /** @param {ServerRelease} server */
  const release = ({ version, level_max: most }) => `${version} ${most}`;
  const groups = [...new Set(servers.map(release))].map((name) => servers.filter((it) => release(it) === name));
  const newest = Math.max(...servers.map((it) => it.level_max ?? 0));
  const isUnderWay = groups.filter(([{ version }]) => version).length > 1 || newest > (level ?? newest);
  const rows = table("Releases", groups, [
    { head: "Version", cell: ([{ version }]) => version ?? "no answer" },
    { head: "Servers", cell: serverNames },
  ]);
  const finishes = step === "finish" && hasRole("cluster");
  return card(
    "Upgrade",
    badge(isUnderWay ? "warn" : "good", isUnderWay ? "unfinished" : "none under way"),
    rows,
    cautions.map((text) => notice("warn", withNames(text))),
    isUnderWay && notice("info", withNames(advice)),
    finishes && el("div.buttons", null, actionButton("Finish", () => finish(newest, cautions), ".main", `${newest}`)),
  );
}

/** @param {ServerRelease[]} servers */
function serverNames(servers) {
  const ids = servers.flatMap(({ node }) => node ?? []);
  const managers = servers.length - ids.length;
  const named = ids.length > NODES_NAMED_MAX ? `${ids.length} nodes` : nodes(ids);
  return [managers && counted(managers, "manager"), ids.length && named].filter(Boolean).join("; ");
}

/** @param {number} level @param {string[]} cautions */
async function finish(level, cautions) {
  const isAgreed = await confirmAction({
    title: "Finish the upgrade?",
    effect: `This turns on the new release's features. After that no server can go back to the earlier release, and the
      only way back is a backup from before.`,
    details: el("div", {}, ...cautions.map((text) => notice("warn", text))),
    command: "gtstore cluster upgrade --finish",
    verb: "Finish the upgrade",
  });
  // The server waits up to 10 seconds for the manager.
  if (isAgreed) await ask("POST", `/v1/cluster/upgrade?level=${level}`, { timeoutMs: 15000 });
}
