// The views and their pages, by address.

import { ACCESS } from "../access/access.js";
import { backups } from "../activity/backups.js";
import { clients } from "../activity/clients.js";
import { events } from "../activity/events.js";
import { follow } from "../activity/follow.js";
import { slow } from "../activity/slow.js";
import { topKeys } from "../activity/top-keys.js";
import { transactions } from "../activity/transactions.js";
import { faults } from "../cluster/faults.js";
import { network } from "../cluster/network.js";
import { node } from "../cluster/node.js";
import { nodes } from "../cluster/nodes.js";
import { ring } from "../cluster/ring.js";
import { transfers } from "../cluster/transfers.js";
import { channels } from "../data/channels.js";
import { keys } from "../data/keys.js";
import { keyspaces } from "../data/keyspaces.js";
import { metrics } from "../metrics/metrics.js";
import { overview } from "../overview/overview.js";

/** `path` follows `#/`. A page with a `role` is offered only to users who have it, and one that `readsAll`
 * to those who may read all keys.
 * @typedef {{view: string, title: string, path: string, role?: string, readsAll?: boolean,
 *   open: (page: Page) => Navigate | void}} Route */

/** A view begins at its first page.
 * @type {Route[]} */
export const ROUTES = [
  { view: "Overview", title: "Overview", path: "", open: overview },
  { view: "Cluster", title: "Nodes", path: "cluster/nodes", open: (page) => (page.path ? node : nodes)(page) },
  { view: "Cluster", title: "Network", path: "cluster/network", open: network },
  { view: "Cluster", title: "Ring", path: "cluster/ring", open: ring },
  { view: "Cluster", title: "Transfers", path: "cluster/transfers", open: transfers },
  { view: "Cluster", title: "Faults", path: "cluster/faults", role: "faults", open: faults },
  { view: "Data", title: "Keyspaces", path: "data/keyspaces", open: keyspaces },
  { view: "Data", title: "Keys", path: "data/keys", open: keys },
  { view: "Data", title: "Channels", path: "data/channels", open: channels },
  { view: "Metrics", title: "Metrics", path: "metrics", open: metrics },
  { view: "Activity", title: "Events", path: "activity/events", open: events },
  { view: "Activity", title: "Slow requests", path: "activity/slow", readsAll: true, open: slow },
  { view: "Activity", title: "Top keys", path: "activity/keys", readsAll: true, open: topKeys },
  { view: "Activity", title: "Follow", path: "activity/follow", readsAll: true, open: follow },
  { view: "Activity", title: "Clients", path: "activity/clients", role: "cluster", open: clients },
  { view: "Activity", title: "Transactions", path: "activity/transactions", role: "transactions", open: transactions },
  { view: "Activity", title: "Backups", path: "activity/backups", role: "backup", open: backups },
  ...ACCESS,
];

/** The page of a path, and the rest of the path. A page's or a view's name alone is enough, as in the bookmarks of
 * earlier releases: `nodes/2`.
 * @param {string} given */
export function resolve(given) {
  const path = given === "charts" ? "metrics" : given;
  for (const route of ROUTES) {
    const name = [route.path, route.title.toLowerCase()].find((name) => `${path}/`.startsWith(`${name}/`));
    if (name) return { route, rest: path.slice(name.length + 1) };
  }
  return { route: ROUTES.find(({ view }) => view.toLowerCase() === path.split("/")[0]) ?? ROUTES[0], rest: "" };
}
