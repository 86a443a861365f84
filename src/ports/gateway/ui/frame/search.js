// The search for a page, node, keyspace or key. Listing keys scans a keyspace, so it asks a few for one page each.

import { address } from "../core/address.js";
import { refusalOf } from "../core/api.js";
import { keyAddress } from "../core/keys.js";
import { known } from "../core/poll.js";
import { may, mayList, readableKeyspaces } from "../core/rights.js";
import { fromText, listPage, pathOf, shown } from "../data/listing.js";
import { openDialog } from "../parts/dialog.js";
import { el, fill, VERBATIM } from "../parts/dom.js";
import { nodeLabel } from "../parts/health.js";
import { note } from "../parts/widgets.js";
import { isAllowed, ROUTES } from "./views.js";

const HITS_MAX = 30;
const KEYSPACES_SEARCHED_MAX = 8;
const KEYS_OF_EACH = 6;
const TYPING_MS = 250;

/** @param {string} name @param {string} kind @param {string} href */
const hit = (name, kind, href) => ({ name, kind, href });

/** The names of the keyspaces that the user may read, with the open one first. */
function keyspaceNames() {
  const open = address().query.get("keyspace");
  const keyspaces = readableKeyspaces().map(({ name }) => name);
  return keyspaces.sort((one, other) => Number(other === open) - Number(one === open));
}

/** Some keys that begin with a text, and whether they are all.
 * @param {string} keyspace @param {string} text */
async function findKeys(keyspace, text) {
  const prefix = fromText(text);
  const page = await listPage({ keyspace, prefix }, "", KEYS_OF_EACH).catch(refusalOf);
  if (page instanceof Error) return { hits: [], isWhole: false };
  const names = page.keys.map(({ key }) => key).sort();
  const hits = names.map((key) => hit(shown(key), `key in ${keyspace}`, keyAddress({ keyspace, path: pathOf(key) })));
  return { hits, isWhole: !page.next && !page.gap };
}

/** @param {string} text @param {ReturnType<typeof hit>[]} found Keys that exist. */
function search(text, found) {
  const keyspaces = keyspaceNames();
  const nodes = known.nodes?.nodes ?? [];
  const named = [
    ...ROUTES.filter(isAllowed).map(({ title, path }) => hit(title, "page", `#/${path}`)),
    ...nodes.map(({ id, addr }) => hit(`${nodeLabel(id)}, ${addr}`, "node", `#/cluster/nodes/${id}`)),
    ...keyspaces.map((keyspace) => hit(keyspace, "keyspace", keyAddress({ keyspace, path: "" }))),
  ];
  /** @param {{name: string}} it */
  const matchAt = ({ name }) => name.toLowerCase().indexOf(text.toLowerCase());
  const hits = named.filter((it) => matchAt(it) >= 0).sort((one, other) => matchAt(one) - matchAt(other));
  hits.splice(HITS_MAX, Infinity, ...found);
  for (const keyspace of text ? keyspaces.slice(0, HITS_MAX) : []) {
    const place = { keyspace, path: encodeURIComponent(text) };
    const listing = keyAddress({ keyspace, path: "" }, { key: text });
    const isFound = found.some(({ name, kind }) => name === text && kind === `key in ${keyspace}`);
    if (may("read", place) && !isFound) hits.push(hit(text, `open in ${keyspace}`, keyAddress(place)));
    if (mayList(place)) hits.push(hit(`${text}…`, `prefix in ${keyspace}`, listing));
  }
  return hits;
}

export function openSearch() {
  const label = "Search for a key, node, keyspace or page";
  const roles = { role: "combobox", "aria-label": label, "aria-controls": "hits", "aria-expanded": "true" };
  const field = el("input", { ...VERBATIM, ...roles, placeholder: label, input, keydown });
  const box = el("div", { id: "hits", role: "listbox" });
  const state = el("p.note", { role: "status" });
  const dialog = el("dialog.search", { "aria-label": "Search" }, field, box, state);
  /** @type {HTMLElement[]} */
  let links = [];
  let chosen = 0;
  let typing = 0;

  function input() {
    clearTimeout(typing);
    if (field.value) typing = setTimeout(addKeys, TYPING_MS, field.value);
    chosen = 0;
    fill(state);
    list([]);
  }

  /** @param {string} text */
  async function addKeys(text) {
    const listable = keyspaceNames().filter((keyspace) => mayList({ keyspace, path: encodeURIComponent(text) }));
    const own = typing;
    const found = [];
    const isWanted = () => dialog.open && own === typing && field.value === text;
    let areAll = listable.length <= KEYSPACES_SEARCHED_MAX;
    for (const keyspace of isWanted() ? listable.slice(0, KEYSPACES_SEARCHED_MAX) : []) {
      fill(state, `Searching the keys of ${keyspace} …`);
      const { hits, isWhole } = await findKeys(keyspace, text);
      if (!isWanted()) return;
      found.push(...hits);
      areAll = areAll && isWhole;
      list(found);
    }
    fill(state, !areAll && "More keys may begin with this. Choose a prefix to list them.");
  }

  /** What the user has chosen stays chosen when keys arrive.
   * @param {ReturnType<typeof hit>[]} found */
  function list(found) {
    const before = chosen > 0 && links[chosen].getAttribute("href");
    links = search(field.value, found).map(({ name, kind, href }, at) =>
      el("a", { href, id: `hit-${at}`, role: "option" }, el("span", null, name), el("small", null, kind)),
    );
    fill(box, links.length ? links : note("Nothing that you may read has this name."));
    choose(Math.max(links.findIndex((link) => link.getAttribute("href") === before), 0));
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
  openDialog(dialog);
  list([]);
}
