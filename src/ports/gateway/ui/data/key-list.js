// The keys with a prefix, a page at a time. The cluster lists them in hash order; those fetched are sorted here.

import { get, refusalOf } from "../core/api.js";
import { bytes, counted } from "../core/format.js";
import { keyAddress, keyBytes, keyPath, keyText, queryOf } from "../core/keys.js";
import { mayList } from "../core/rights.js";
import { el, update } from "../parts/dom.js";
import { button } from "../parts/widgets.js";
import { holdersIn } from "./holders.js";

/** @typedef {Keyed & {versions: number, bytes: number, bytes_exact: boolean}} Listed */

const KEYS_AT_ONCE = 100;
const KEYS_MAX = 1000;
/** Sparse pages (each scans thousands of keys) after which the user is asked whether to continue. */
const SEARCHES_MAX = 20;
const ORDER = new Intl.Collator("en", { numeric: true });

/** @param {Page} page */
export function keyList(page) {
  /** The open key. */
  let place = { keyspace: "", path: "" };
  /** @type {Keyed} */
  let prefix = {};
  /** @type {Listed[]} */
  let found = [];
  /** The cursor, and the number of the latest search. Responses to earlier ones are dropped. */
  let [next, latest] = ["", 0];
  const [rows, words] = [el("ul.keys"), el("p.note", { role: "status" })];
  const more = button("More", () => search(found, next, KEYS_AT_ONCE));

  /** @param {Listed[]} kept @param {string} cursor @param {number} limit */
  async function search(kept, cursor, limit) {
    const [own, { keyspace }, path, wanted] = [++latest, place, keyPath(prefix), kept.length + limit];
    more.hidden = true;
    if (!mayList({ keyspace, path })) return update(words, "You may not list these keys.");
    update(words, "Searching …");
    try {
      let round = 0;
      do {
        const answer = await get(`/v1/keys?prefix=${path}&limit=${limit}&${queryOf({ keyspace, cursor })}`);
        if (own !== latest) return;
        found = kept = kept.concat(answer.keys).sort((one, other) => ORDER.compare(one.key ?? "", other.key ?? ""));
        next = cursor = answer.next;
        draw();
      } while (cursor && found.length < wanted && ++round < SEARCHES_MAX);
      more.hidden = !next;
      update(words, `${counted(found.length, "key")}${next ? " so far" : ""}`);
    } catch (error) {
      if (own === latest) update(words, `The keys could not be listed: ${refusalOf(error).message}.`);
    }
  }

  function draw() {
    const holders = holdersIn(place.keyspace);
    const items = found.map((entry) => {
      const path = keyPath(entry);
      const size = entry.versions > 1 ? `${entry.versions} siblings` : entry.bytes_exact && bytes(entry.bytes);
      const name = [el("span", null, keyText(path)), el("small", null, holders.has(keyBytes(path)) ? "held" : size)];
      const current = keyBytes(path) === keyBytes(place.path) && "true";
      return el("li", null, el("a", { href: keyAddress({ ...place, path }, prefix), "aria-current": current }, name));
    });
    update(rows, items);
  }

  /** Lists as many keys as before, so that the list stays where it was scrolled to. */
  const reload = () => search([], "", Math.min(Math.max(found.length, KEYS_AT_ONCE), KEYS_MAX));

  /** @param {Place} open @param {Keyed} wanted */
  function show(open, wanted) {
    const isSame = open.keyspace === place.keyspace && keyPath(wanted) === keyPath(prefix);
    [place, prefix, found] = [open, wanted, isSame ? found : []];
    draw();
    if (!isSame) reload();
  }

  page.until(() => (latest += 1));
  page.follow(["health"], draw);
  const buttons = el("div.buttons", null, button("Refresh", reload), more, words);
  return { node: el("div.stack", null, rows, buttons), show, reload };
}
