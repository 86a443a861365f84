// What the page can know of the cluster: each subject's route, its interval, and how a poll adds to the last one.
/// <reference path="types.d.ts" />

import { setClock } from "./clock.js";

/**
 * @typedef {object} Subject
 * @property {string} path
 * @property {number} everyMs
 * @property {number} [hiddenMs] The interval while the tab is hidden. Without it, polling stops there.
 * @property {(news: any, before: any) => any} [merge]
 */

const NAMES = new Intl.Collator("en", { numeric: true });

/** @type {Record<keyof Subjects, Subject>} */
export const SUBJECTS = {
  about: { path: "/v1/about", everyMs: 30000, hiddenMs: 300000 },
  health: { path: "/v1/cluster/health", everyMs: 5000, hiddenMs: 30000, merge: inOrderOfNames },
  nodes: { path: "/v1/cluster/nodes", everyMs: 3000, merge: withCpu },
  usage: { path: "/v1/cluster/usage", everyMs: 10000 },
  keyspaces: { path: "/v1/keyspaces", everyMs: 30000 },
  ring: { path: "/v1/cluster/ring", everyMs: 5000 },
  series: { path: "/v1/history/series?span=1&series=requests,failed", everyMs: 2500, merge: setClock },
  events: { path: "/v1/history/events?limit=5", everyMs: 2000 },
  transfers: { path: "/v1/cluster/transfers", everyMs: 2000 },
  repair: { path: "/v1/cluster/repair", everyMs: 3000 },
  upgrade: { path: "/v1/cluster/upgrade", everyMs: 10000 },
  links: { path: "/v1/cluster/links", everyMs: 5000 },
  hints: { path: "/v1/cluster/hints", everyMs: 3000 },
  security: { path: "/v1/access/status", everyMs: 5000 },
  users: { path: "/v1/access/users", everyMs: 15000 },
  tokens: { path: "/v1/access/tokens", everyMs: 15000 },
  certificates: { path: "/v1/access/certificates", everyMs: 15000 },
  targets: { path: "/v1/cluster/targets", everyMs: 15000 },
  faults: { path: "/v1/cluster/faults", everyMs: 3000 },
  transactions: { path: "/v1/transactions", everyMs: 2000 },
  slow: { path: "/v1/activity/slow", everyMs: 4000 },
  slowest: { path: "/v1/activity/slow?order=slowest", everyMs: 4000 },
  topKeys: { path: "/v1/activity/keys", everyMs: 2000 },
  connections: { path: "/v1/activity/clients", everyMs: 4000 },
  backups: { path: "/v1/activity/backups", everyMs: 4000 },
};

/** Every list of nodes follows this order. The sort is stable, so nodes without a name stay in the order of numbers.
 * @param {Health} news */
function inOrderOfNames(news) {
  news.members.sort((one, other) => NAMES.compare(one.name ?? "", other.name ?? ""));
  return news;
}

/** Adds each node's uptime, and its share of a core since the last poll.
 * @param {Subjects["nodes"]} news @param {Subjects["nodes"]} [before] */
function withCpu(news, before) {
  const spanMs = news.at_ms - (before?.at_ms ?? 0);
  for (const row of news.nodes) {
    if (!row.process) continue;
    row.uptime_ms = Math.max(news.at_ms - row.process.started_ms, 0);
    const last = before?.nodes.find(({ id }) => id === row.id);
    if (last?.process?.started_ms !== row.process.started_ms) continue;
    // CPU time is too coarse for a shorter span.
    row.cpu_percent = spanMs < 1000 ? last.cpu_percent : (row.process.cpu_us - last.process.cpu_us) / spanMs / 10;
  }
  return news;
}
