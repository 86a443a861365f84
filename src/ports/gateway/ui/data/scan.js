// One pass over the keys of a prefix, into a tree. It pauses after a first look, and goes on when it is asked to.
//
// The server lists keys in the order of their hashes, so a partial scan is a fair sample of the keyspace.

import { refusalOf } from "../core/api.js";
import { batches, describe, insist, listPage, PAGE_KEYS } from "./listing.js";
import { PrefixTree } from "./prefix-tree.js";

const FIRST_LOOK_KEYS = 10000;
const FIRST_LOOK_MS = 3000;
const TELL_MS = 400;

export class Scan {
  /** @param {import("./listing.js").Scope} scope @param {() => void} changed
   * @param {boolean} measuresAll Whether collections are read for their size beyond the first page. */
  constructor(scope, changed, measuresAll) {
    this.scope = scope;
    this.changed = changed;
    this.measuresAll = measuresAll;
    this.tree = new PrefixTree(scope.prefix);
    /** Where the scan continues; null once it has ended.
     * @type {string | null} */
    this.cursor = "";
    /** The share of the keyspace that has been scanned. */
    this.scanned = 0;
    this.gap = "";
    this.trouble = "";
    this.wasContinued = false;
    /** @type {AbortController | undefined} */
    this.running = undefined;
  }

  /** @param {boolean} toTheEnd */
  async run(toTheEnd) {
    this.stop();
    const { signal } = (this.running = new AbortController());
    const pauseAt = Date.now() + FIRST_LOOK_MS;
    let toldAt = 0;
    this.trouble = "";
    this.wasContinued = toTheEnd;
    this.changed();
    while (this.cursor !== null && (toTheEnd || (this.tree.root.keys < FIRST_LOOK_KEYS && Date.now() < pauseAt))) {
      const page = await this.fetch(this.cursor, signal).catch(refusalOf);
      if (signal.aborted) return;
      if (page instanceof Error) {
        this.trouble = page.message;
        break;
      }
      this.tree.add(page.keys);
      Object.assign(this, { cursor: page.next, scanned: page.scanned, gap: page.gap ?? this.gap });
      if (Date.now() - toldAt < TELL_MS) continue;
      this.changed();
      toldAt = Date.now();
    }
    this.stop();
    this.changed();
  }

  /** @param {string} cursor @param {AbortSignal} signal */
  async fetch(cursor, signal) {
    const page = await insist(() => listPage(this.scope, cursor), signal);
    const measures = this.measuresAll || this.tree.root.keys < PAGE_KEYS;
    for (const batch of batches(page.keys.filter(({ isMeasured }) => measures && !isMeasured))) {
      if (signal.aborted) break;
      const rows = await insist(() => describe(this.scope.keyspace, batch), signal);
      for (const [at, { total_bytes: bytes }] of rows.entries()) {
        if (bytes !== undefined) Object.assign(batch[at], { bytes, isMeasured: true });
      }
    }
    return page;
  }

  stop() {
    this.running?.abort();
    this.running = undefined;
  }
}
