// Finds what an import would write, skip and refuse. It sends no request.

import { clusterNow } from "../core/clock.js";
import { counted } from "../core/format.js";
import { may } from "../core/rights.js";
import { pathOf, shown } from "./listing.js";
import { linesOf, parseRecord } from "./records.js";
import { Samples } from "./task.js";

/** @typedef {import("./records.js").FileRecord} FileRecord */

const KEYS_SHOWN = 5;
const NAMES_MAX = 20;
const FAILURES_MAX = 10000;
const KEYS_REMEMBERED_MAX = 100000;

export class DryRun {
  /** @param {Keyspace} keyspace */
  constructor(keyspace) {
    this.keyspace = keyspace;
    this.values = new Samples(KEYS_SHOWN);
    this.failures = new Samples();
    this.expired = 0;
    /** Values whose key came before. */
    this.repeats = 0;
    this.seen = new Set();
    /** The names of fields that the store does not keep. */
    this.unused = new Set();
    /** The numbers of the lines that the import would refuse. A collection has the number of its first line. */
    this.refused = new Set();
    /** Both passes judge expiry by this time, so that they agree. */
    this.now = clusterNow();
    /** The collection that awaits its next slice.
     * @type {{key: string, type: string, line: number, end: number} | undefined} */
    this.open = undefined;
  }

  /** @param {Blob} file @param {import("./task.js").Task} task */
  async read(file, task) {
    for await (const { lines, share } of linesOf(file)) {
      task.check();
      task.advance(share);
      for (const { text, line } of lines) {
        try {
          this.take(parseRecord(text), line);
        } catch (error) {
          this.cutOff();
          this.fail(line, /** @type {Error} */ (error).message);
        }
      }
      this.checkFailures();
    }
    this.cutOff();
  }

  /** @param {FileRecord} record */
  hasExpired({ expiry }) {
    return (expiry.expires_ms ?? Infinity) <= this.now;
  }

  /** @param {number} line @param {string} why */
  fail(line, why) {
    this.refused.add(line);
    this.failures.add(`line ${line}: ${why}`);
  }

  checkFailures() {
    if (this.failures.count > FAILURES_MAX) throw new Error("too many records cannot be imported");
  }

  cutOff() {
    if (!this.open) return;
    const { key, type, line, end } = this.open;
    this.fail(line, `the ${type} ${shown(key)} is cut off after ${counted(end, "element")}`);
    this.open = undefined;
  }

  /** @param {FileRecord} record @param {number} line */
  take(record, line) {
    const [{ key, value, slice }, { open, keyspace }] = [record, this];
    const place = { keyspace: keyspace.name, path: pathOf(key) };
    for (const right of /** @type {const} */ (["write", "read"])) {
      const isNeeded = right === "write" || slice || (!keyspace.strong && keyspace.conflict === "siblings");
      if (isNeeded && !may(right, place)) throw new Error(`you may not ${right} ${shown(key)}`);
    }
    if (slice && !keyspace.strong) throw new Error(`only a strong keyspace can hold the ${slice.type} ${shown(key)}`);
    if (!slice?.offset) this.cutOff();
    else if (open?.key !== key || open.type !== slice.type || open.end !== slice.offset) {
      throw new Error(`an earlier part of the ${slice.type} ${shown(key)} is missing`);
    }
    for (const name of record.unused) if (this.unused.size < NAMES_MAX) this.unused.add(name);
    const end = slice ? slice.offset + slice.elements.length : 0;
    this.open = slice?.more ? { key, type: slice.type, line: this.open?.line ?? line, end } : undefined;
    if (this.open) return;
    if (this.hasExpired(record)) {
      this.expired += 1;
      return;
    }
    this.repeats += Number(this.seen.has(key));
    if (this.seen.size < KEYS_REMEMBERED_MAX) this.seen.add(key);
    const what = slice ? `${slice.type}, ${counted(end, "element")}` : counted(value.length, "byte");
    this.values.add(`${shown(key)}  (${what})`);
  }
}
