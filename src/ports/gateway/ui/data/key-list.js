// The keys with a prefix, as a tree: its order, its cells, and how far the scan has come.

import { address, remember } from "../core/address.js";
import { refusalOf } from "../core/api.js";
import { clusterNow } from "../core/clock.js";
import { bytes, capital, count, counted, moment, span, UNKNOWN, withNames } from "../core/format.js";
import { keyAddress, keyLetters } from "../core/keys.js";
import { mayList } from "../core/rights.js";
import { el, icon, update } from "../parts/dom.js";
import { button, choice, empty, notice } from "../parts/widgets.js";
import { holdersIn } from "./holders.js";
import { batches, describe, pathOf, shown, toField } from "./listing.js";
import { Scan } from "./scan.js";
import { treeView } from "./tree-view.js";

/** @typedef {import("./prefix-tree.js").Row} Row */
/** @typedef {import("./prefix-tree.js").Entry} Entry */
/** @typedef {import("./prefix-tree.js").Order} Order */

const ORDERS = { name: "Name", size: "Size", largest: "Largest keys" };
/** With so few keys, every prefix begins open. */
const FEW_KEYS = 25;
/** The details of keys are fetched once their lines have been visible for this long. */
const SETTLE_MS = 120;
const DETAILS_MAX = 2000;
const COLLECTIONS = ["hash", "list", "set", "zset", "stream"];
const ESTIMATE = "The estimate of MEMORY USAGE";

/** @returns {Order} */
function orderOfAddress() {
  const order = address().query.get("sort");
  return order === "size" || order === "largest" ? order : "name";
}

/** The address of a key, or of none, beside the list of a prefix in the present order.
 * @param {Place} place @param {string} prefix */
export function listAddress(place, prefix) {
  const order = orderOfAddress();
  return keyAddress(place, toField(prefix)) + (order === "name" ? "" : `&sort=${order}`);
}

export class KeyList {
  /** @param {Page} page */
  constructor(page) {
    /** The open key. */
    this.place = { keyspace: "", path: "" };
    this.scan = new Scan({ keyspace: "", prefix: "" }, () => {}, false);
    /** The tree that is shown. After a refresh it is the old one until the new one is there. */
    this.tree = this.scan.tree;
    /** The prefixes that the user has opened or closed.
     * @type {Map<string, boolean>} */
    this.opened = new Map();
    /** @type {Map<string, import("./listing.js").Details>} */
    this.details = new Map();
    this.settling = 0;

    this.view = treeView({ draw: (rows) => this.cells(rows), toggle: (row) => this.toggle(row) });
    this.orders = choice("Order", ORDERS, "name", (order) => {
      remember({ sort: order === "name" ? null : order });
      this.show(this.place, this.scan.scope.prefix);
      this.view.choose(0);
    });
    this.words = el("p.note", { role: "status" });
    this.bar = el("progress.plain", { "aria-label": "Scanned" });
    this.more = button("Stop", () => this.stopOrContinue());
    this.notes = el("div.stack");
    const heads = ["Name", "Type", "Size", "TTL"].map((head) => el("span", null, head));
    this.node = el(
      "div.stack",
      null,
      el("div.buttons.apart", null, this.orders, button("Refresh", () => this.reload())),
      el("div.scanned", null, this.words, this.more),
      this.bar,
      this.notes,
      el("div", null, el("div.key-line.key-heads", { "aria-hidden": "true" }, heads), this.view.node),
    );
    page.until(() => this.scan.stop());
    page.follow(["health"], this.view.paint);
  }

  /** @param {Place} place @param {string} prefix */
  show(place, prefix) {
    const [{ scope, tree, measuresAll }, order] = [this.scan, orderOfAddress()];
    this.place = place;
    this.orders.querySelectorAll("button").forEach((it) => it.setAttribute("aria-pressed", String(it.value === order)));
    if (scope.keyspace !== place.keyspace || scope.prefix !== prefix) {
      this.opened.clear();
      this.reload({ keyspace: place.keyspace, prefix });
      this.tree = this.scan.tree;
    } else if (order !== "name" && !measuresAll) {
      this.scan.measuresAll = true;
      if (tree.root.unmeasured) this.reload();
    }
    // Mark the prefixes above this key as opened, so that they stay open when another key is chosen.
    const key = keyLetters(place.path);
    for (const { index = 0 } of key.matchAll(/[:/]/g)) this.opened.set(key.slice(0, index + 1), true);
    this.draw();
  }

  reload(scope = this.scan.scope) {
    this.scan.stop();
    this.details = new Map();
    this.scan = new Scan(scope, () => this.draw(), orderOfAddress() !== "name");
    if (this.isAllowed() && this.node.isConnected) this.scan.run(false);
  }

  /** Refreshes the list after a write. A long scan is not repeated: only the details of the visible keys are read
   * again. */
  noteWrite() {
    if (!this.scan.wasContinued) return this.reload();
    this.details = new Map();
    this.view.paint();
  }

  isAllowed() {
    const { keyspace, prefix } = this.scan.scope;
    return mayList({ keyspace, path: pathOf(prefix) });
  }

  stopOrContinue() {
    if (this.scan.running) this.scan.stop();
    else this.scan.run(true);
    this.draw();
  }

  /** @param {Row} row */
  toggle({ entry, isOpen }) {
    this.opened.set(entry.name, !isOpen);
    this.draw();
  }

  draw() {
    const [{ tree, running, cursor, scanned, gap, trouble, scope }, isAllowed] = [this.scan, this.isAllowed()];
    if (!running) this.tree = tree;
    const all = this.tree.root.keys;
    /** @param {Entry} prefix */
    const isOpen = ({ name, keys }) => this.opened.get(name) ?? (all <= FEW_KEYS || keys === all);
    this.view.show(this.tree.rows(orderOfAddress(), isOpen));
    this.bar.value = scanned;
    this.bar.hidden = this.more.hidden = cursor === null || !isAllowed;
    update(this.more, running ? "Stop" : "Scan the rest");
    update(this.words, isAllowed && progressOf(this.scan));
    const none = scope.prefix ? "No key begins with this." : "This keyspace is empty.";
    update(
      this.notes,
      !isAllowed && empty("You may not list these keys."),
      cursor === null && !all && !gap && empty(none),
      trouble && notice("bad", `The keys could not be listed: ${trouble}.`),
      gap && notice("warn", `${capital(withNames(gap))}.`),
    );
  }

  /** @param {Row[]} rows @returns {Children[]} */
  cells(rows) {
    clearTimeout(this.settling);
    this.settling = setTimeout(() => this.describe(rows), SETTLE_MS);
    const holders = holdersIn(this.place.keyspace);
    return rows.map((it) => (it.entry.listed ? this.keyLine(it, holders.has(it.entry.name)) : this.prefixLine(it)));
  }

  /** @param {Row} row @param {boolean} isHeld */
  keyLine({ entry, from }, isHeld) {
    const [{ name }, versions] = [entry, entry.listed?.versions ?? 1];
    const { type, total_bytes: size, expires_ms: expiry, detail } = this.details.get(name) ?? {};
    const present = isHeld ? "held" : versions > 1 ? `${versions} siblings` : type ?? (detail && "unknown");
    const kind = type === "none" ? "gone" : present;
    const href = listAddress({ ...this.place, path: pathOf(name) }, this.scan.scope.prefix);
    const ttl = expiry ? (expiry > clusterNow() ? span(expiry - clusterNow()) : "expired") : type && UNKNOWN;
    const parent = from > 0 && el("i", null, shown(name.slice(0, from)));
    return el(
      "a.key-line",
      { href, tabindex: -1, "aria-current": name === keyLetters(this.place.path) && "true" },
      el("span", { title: shown(name) }, parent, shown(name.slice(from))),
      el("small", { "data-type": kind, title: detail }, kind),
      this.sizeCell(entry, bytes(size ?? (entry.unmeasured ? null : entry.bytes)), COLLECTIONS.includes(type ?? "")),
      el("small", { title: expiry && `Expires ${moment(expiry)}` }, ttl),
    );
  }

  /** @param {Row} row */
  prefixLine({ entry, from, rest }) {
    const [href, title] = [listAddress(this.place, entry.name), `Only ${shown(entry.name)}*`];
    if (rest) {
      const words = el("span", null, `${counted(rest, "more key")}: filter by a longer prefix`);
      return entry === this.tree.root ? el("p.key-line.rest", null, words) : el("a.key-line.rest", { href }, words);
    }
    const only = el("a", { href, tabindex: -1, title: `${title} (Enter)`, "aria-label": title }, icon("search"));
    return el(
      "div.key-line",
      null,
      el("div.prefix", null, el("span", { title: shown(entry.name) }, shown(entry.name.slice(from))), only),
      el("small", null, entry.isPartial && "≥ ", counted(entry.keys, "key")),
      this.sizeCell(entry, sizeOf(entry)),
    );
  }

  /** In an order by size, the cell is shaded for the entry's share of all listed bytes.
   * @param {Entry} entry @param {string} words */
  sizeCell(entry, words, isEstimate = false) {
    const cell = el("small.size", { title: isEstimate && ESTIMATE }, isEstimate && "≈\u00a0", words);
    if (orderOfAddress() === "name") return cell;
    cell.style.setProperty("--share", `${Math.round((100 * entry.bytes) / (this.tree.root.bytes || 1))}%`);
    return cell;
  }

  /** @param {Row[]} rows */
  async describe(rows) {
    const [{ details }, { keyspace }] = [this, this.place];
    if (details.size > DETAILS_MAX) details.clear();
    const [batch] = batches(rows.flatMap(({ entry }) => entry.listed ?? []).filter(({ key }) => !details.has(key)));
    if (!batch || !this.node.isConnected) return;
    for (const { key } of batch) details.set(key, {});
    const told = await describe(keyspace, batch).catch(refusalOf);
    batch.forEach(({ key }, at) => details.set(key, told instanceof Error ? { detail: told.message } : told[at]));
    this.view.paint();
  }
}

/** @param {Entry} prefix */
const sizeOf = (prefix) => `${prefix.isPartial || prefix.unmeasured ? "≥ " : ""}${bytes(prefix.bytes)}`;

/** @param {Scan} scan */
function progressOf({ tree: { root }, cursor, scanned, running }) {
  const found = `${counted(root.keys, "key")}, ${sizeOf(root)} of values`;
  if (cursor === null) return found;
  if (!cursor) return running ? "Scanning …" : "Nothing is scanned yet.";
  const share = scanned < 0.01 ? "Under 1" : count(Math.floor(scanned * 100));
  return `${share} % of the keyspace is scanned. In that part: ${found}.`;
}
