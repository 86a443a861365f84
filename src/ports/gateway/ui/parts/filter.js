// Lists that narrow a page to one node or keyspace. The choice is kept in the URL.

import { remember } from "../core/address.js";
import { el, update } from "./dom.js";
import { nodeLabel } from "./health.js";

/** @param {Page} page @param {"node" | "keyspace"} name @param {() => void} changed */
export function filter(page, name, changed) {
  let chosen = page.query.get(name) ?? "";
  const list = el("select", { name, "aria-label": `Filter by ${name}` });
  list.addEventListener("change", () => {
    chosen = list.value;
    remember({ [name]: chosen });
    changed();
  });
  page.follow(["health", "keyspaces"], ({ health, keyspaces }) => {
    const all = name === "node" ? health?.members.map(({ id }) => `${id}`) : keyspaces?.map((it) => it.name);
    const label = (/** @type {string} */ value) => (name === "node" ? nodeLabel(Number(value)) : value);
    // Keep the chosen value even if it no longer exists, since a former member still has a history.
    const values = [...new Set(["", ...(all ?? []), chosen])];
    update(list, values.map((value) => el("option", { value }, value ? label(value) : `All ${name}s`)));
    if (list.value !== chosen) list.value = chosen;
  });
  return list;
}
