// The views and their pages, by address.

import { known } from "../core/poll.js";
import { hasRole, mayList } from "../core/rights.js";

/** `path` follows `#/`. A page with a `role` is offered only to users who have it, and one that `readsAll`
 * to those who may read all keys. Its `module` is by default its path, and exports the function that opens the page
 * under the file's name: `topKeys` in `activity/top-keys`.
 * @typedef {{view: string, title: string, path: string, role?: string, readsAll?: boolean, module?: string}} Route */

/** A view begins at its first page.
 * @type {Route[]} */
export const ROUTES = [
  { view: "Overview", title: "Overview", path: "", module: "overview/overview" },
  { view: "Cluster", title: "Nodes", path: "cluster/nodes" },
  { view: "Cluster", title: "Network", path: "cluster/network" },
  { view: "Cluster", title: "Ring", path: "cluster/ring" },
  { view: "Cluster", title: "Transfers", path: "cluster/transfers" },
  { view: "Cluster", title: "Faults", path: "cluster/faults", role: "faults" },
  { view: "Data", title: "Keyspaces", path: "data/keyspaces" },
  { view: "Data", title: "Keys", path: "data/keys" },
  { view: "Data", title: "Channels", path: "data/channels" },
  { view: "Metrics", title: "Metrics", path: "metrics", module: "metrics/metrics" },
  { view: "Activity", title: "Events", path: "activity/events" },
  { view: "Activity", title: "Slow requests", path: "activity/slow", readsAll: true },
  { view: "Activity", title: "Top keys", path: "activity/keys", readsAll: true, module: "activity/top-keys" },
  { view: "Activity", title: "Follow", path: "activity/follow", readsAll: true },
  { view: "Activity", title: "Clients", path: "activity/clients", role: "cluster" },
  { view: "Activity", title: "Transactions", path: "activity/transactions", role: "transactions" },
  { view: "Activity", title: "Backups", path: "activity/backups", role: "backup" },
  ...["Users", "Tokens", "Certificates", "Audit", "Security"].map((title) => ({
    view: "Access",
    title,
    path: `access/${title.toLowerCase()}`,
    module: "access/access",
    // Without TLS nobody is an administrator, and everybody may read how to change that.
    get role() {
      return known.about?.mode === "open" ? undefined : "admin";
    },
  })),
];

/** @param {Route} route */
export const isAllowed = ({ role, readsAll }) =>
  (!role || hasRole(role)) && (!readsAll || mayList({ keyspace: "*", path: "" }));

/** @param {Route} route */
export const moduleOf = ({ module, path }) => module ?? path;

/** @param {Route} route */
export const exportOf = (route) => moduleOf(route).split("/")[1].replace(/-(.)/g, (_, first) => first.toUpperCase());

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
