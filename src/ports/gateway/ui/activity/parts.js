// What the pages of Activity share: keys as links, the filter, silent servers, and a dialog to look at.
/// <reference path="types.d.ts" />

import { remember } from "../core/address.js";
import { capital, counted, nodes } from "../core/format.js";
import { keyAddress, keyPath, keyText } from "../core/keys.js";
import { inform } from "../parts/dialog.js";
import { el, VERBATIM } from "../parts/dom.js";
import { memberOf } from "../parts/health.js";
import { code, link, notice } from "../parts/widgets.js";

export const PROTOCOLS = { native: "native", http: "HTTP", redis: "Redis" };
const NODES_NAMED = 5;

/** The keyspace and the percent-encoded key of a reported request or key. `path` is empty if the key is not known.
 * @param {ActiveKey} named */
export const placeOf = (named) => ({ keyspace: named.keyspace ?? "", path: keyPath(named) });

/** @param {ActiveKey} named */
export function keyLink(named) {
  const place = placeOf(named);
  const key = place.path && link(keyAddress(place), code(keyText(place.path)));
  return el("span", null, key, place.keyspace && el("small", null, ` in ${place.keyspace}`));
}

/** Names servers in words, such as "manager, nodes 1 and 2". Id 0 stands for a manager.
 * @param {number[]} ids */
export function servers(ids) {
  const [storage, managers] = [ids.filter(Boolean), ids.filter((id) => !id).length];
  const named = storage.length > NODES_NAMED ? counted(storage.length, "node") : storage.length && nodes(storage);
  return [managers > 1 ? `${managers} managers` : managers && "manager", named].filter(Boolean).join(", ");
}

/** Says which servers an answer lacks.
 * @param {Maybe<Canvassed>} told */
export function silence(told) {
  if (!told?.silent.length) return null;
  const ids = told.silent.map(({ node }) => node);
  if (ids.every((id) => memberOf(id)?.state === "down")) {
    return notice("warn", `This leaves out ${servers(ids)}, which ${ids.length > 1 ? "are" : "is"} down.`);
  }
  const [{ node, why }, ...others] = told.silent;
  const more = others.length > 0 && ` Also left out: ${servers(others.map((it) => it.node))}.`;
  return notice("warn", `${capital(servers([node]))} is left out: ${why}.`, more);
}

/** A field whose text is kept in the URL. A row passes if its texts have each of the words.
 * @param {Page} page @param {string} label @param {() => void} draw */
export function filterField(page, label, draw) {
  const value = page.query.get("filter");
  const field = el("input", { ...VERBATIM, type: "search", placeholder: label, "aria-label": label, value });
  field.addEventListener("input", () => {
    remember({ filter: field.value });
    draw();
  });
  /** @param {Maybe<string>[]} texts */
  const passes = (...texts) =>
    field.value.toLowerCase().split(" ").every((word) => texts.join(" ").toLowerCase().includes(word));
  return { field, passes };
}

/** A wide dialog without an action.
 * @param {string} title @param {Children[]} body */
export function showDetails(title, ...body) {
  const dialog = inform(title, ...body);
  dialog.classList.add("looking");
  addEventListener("hashchange", () => dialog.close(), { once: true });
}
