// The search for a page, node, keyspace or key. It sends no request: listing keys scans a keyspace.

import { address } from "../core/address.js";
import { keyAddress } from "../core/keys.js";
import { known } from "../core/poll.js";
import { hasRole, may, mayList, readableKeyspaces } from "../core/rights.js";
import { el, fill, VERBATIM } from "../parts/dom.js";
import { nodeLabel } from "../parts/health.js";
import { note } from "../parts/widgets.js";
import { ROUTES } from "./views.js";

const HITS_MAX = 30;

/** @param {string} name @param {string} kind @param {string} href */
const hit = (name, kind, href) => ({ name, kind, href });

/** @param {string} text */
function search(text) {
  const open = address().query.get("keyspace");
  const keyspaces = readableKeyspaces().map(({ name }) => name);
  keyspaces.sort((one, other) => Number(other === open) - Number(one === open));
  const nodes = known.nodes?.nodes ?? [];
  const named = [
    ...ROUTES.filter(({ role }) => !role || hasRole(role)).map(({ title, path }) => hit(title, "page", `#/${path}`)),
    ...nodes.map(({ id, addr }) => hit(`${nodeLabel(id)}, ${addr}`, "node", `#/cluster/nodes/${id}`)),
    ...keyspaces.map((keyspace) => hit(keyspace, "keyspace", keyAddress({ keyspace, path: "" }))),
  ];
  /** @param {{name: string}} it */
  const matchAt = ({ name }) => name.toLowerCase().indexOf(text.toLowerCase());
  const hits = named.filter((it) => matchAt(it) >= 0).sort((one, other) => matchAt(one) - matchAt(other));
  hits.splice(HITS_MAX);
  for (const keyspace of text ? keyspaces.slice(0, HITS_MAX) : []) {
    const place = { keyspace, path: encodeURIComponent(text) };
    const listing = keyAddress({ keyspace, path: "" }, { key: text });
    if (may("read", place)) hits.push(hit(text, `key in ${keyspace}`, keyAddress(place)));
    if (mayList(place)) hits.push(hit(`${text}…`, `prefix in ${keyspace}`, listing));
  }
  return hits;
}

export function openSearch() {
  const label = "Search for a key, node, keyspace or page";
  const roles = { role: "combobox", "aria-label": label, "aria-controls": "hits", "aria-expanded": "true" };
  const field = el("input", { ...VERBATIM, ...roles, placeholder: label, input: list, keydown });
  const box = el("div", { id: "hits", role: "listbox" });
  const dialog = el("dialog.search", { "aria-label": "Search" }, field, box);
  /** @type {HTMLElement[]} */
  let links = [];
  let chosen = 0;

  function list() {
    links = search(field.value).map(({ name, kind, href }, at) =>
      el("a", { href, id: `hit-${at}`, role: "option" }, el("span", null, name), el("small", null, kind)),
    );
    fill(box, links.length ? links : note("Nothing that you may read has this name."));
    choose(0);
  }

  /** @param {number} at */
  function choose(at) {
    chosen = (at + links.length) % links.length;
    links.forEach((link, place) => link.setAttribute("aria-selected", String(place === chosen)));
    field.setAttribute("aria-activedescendant", links[chosen]?.id ?? "");
    links[chosen]?.scrollIntoView({ block: "nearest" });
  }

  /** @param {KeyboardEvent} event */
  function keydown(event) {
    if (event.key === "Enter") links[chosen]?.click();
    else if (event.key === "ArrowDown") choose(chosen + 1);
    else if (event.key === "ArrowUp") choose(chosen - 1);
    else return;
    event.preventDefault();
  }

  dialog.addEventListener("click", ({ target }) => target === field || dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  list();
}
