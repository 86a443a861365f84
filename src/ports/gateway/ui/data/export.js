// Exports the keys of a prefix as `gtstore export` does. A file that lacks a key says so in its name.

import { bytes, counted, quoted } from "../core/format.js";
import { confirmAction } from "../parts/confirm.js";
import { el } from "../parts/dom.js";
import { button, notice } from "../parts/widgets.js";
import { describe, everyKey, insist, runBatch, shown, toField, toText } from "./listing.js";
import { KeyFailure, readCommand, readElements, readLongString, runnerOf } from "./slices.js";
import { runTask, Samples } from "./task.js";

/** @typedef {import("./listing.js").Listed} Listed */

/** Text that gathers before it becomes a blob, which the browser may keep on disk. */
const BUFFER_LENGTH = 1 << 20;
const FILE_BYTES_MAX = 1 << 30;
const DOWNLOAD_MS = 60000;

/** @param {import("./listing.js").Scope} scope */
export async function exportPrefix(scope) {
  const { keyspace, prefix } = scope;
  const name = `${`${keyspace}-${prefix}`.replace(/\W+/g, "-").slice(0, 80).replace(/^-|-$/g, "")}.jsonl`;
  const which = prefix ? `key that begins with ${shown(prefix)}` : "key";
  const text = toText(prefix);
  const only = text === null ? "  # all keys: --prefix takes only text" : ` --prefix ${quoted(text)}`;
  const isAgreed = await confirmAction({
    title: `Export ${prefix ? `${shown(prefix)}*` : keyspace}?`,
    effect: `Every ${which} in keyspace ${keyspace} is read by quorum and saved as JSON Lines, with its TTL. ` +
      "It is no snapshot: what is written meanwhile may be in it or not.",
    command: `gtstore export ${name} -k ${quoted(keyspace)}${prefix && only}`,
    verb: "Yes, export",
  });
  if (!isAgreed) return;
  const file = new Export(keyspace);
  const tally = () => `Exported ${counted(file.keys, "key")}.`;
  await runTask({ title: "Export", tally, unfinished: "No file was saved.", failures: file.failures }, async (task) => {
    for await (const batch of everyKey(scope, task)) await file.add(batch, task);
    const blob = new Blob([...file.blobs, file.buffer], { type: "application/octet-stream" });
    if (file.failures.count) {
      const keep = el("div", null, button("Save the partial file", () => save(blob, `${name}.partial`)));
      return notice("bad", `${counted(file.failures.count, "key")} could not be read.`, keep);
    }
    if (!file.keys) return notice("info", `There is no ${which}, so no file was saved.`);
    // A browser that is out of space fails only when the blob is read.
    await blob.slice(-1).arrayBuffer();
    save(blob, name);
    return notice("good", `Your browser saves ${name}, ${bytes(blob.size)}.`);
  });
}

/** @param {Blob} blob @param {string} name */
function save(blob, name) {
  const href = URL.createObjectURL(blob);
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

class Export {
  /** @param {string} keyspace */
  constructor(keyspace) {
    this.keyspace = keyspace;
    /** @type {Blob[]} */
    this.blobs = [];
    this.buffer = "";
    this.bytes = 0;
    this.keys = 0;
    this.failures = new Samples();
  }

  /** @param {string} key @param {object} content @param {Maybe<number>} expiry */
  write(key, content, expiry) {
    this.buffer += `${JSON.stringify({ ...toField(key), ...content, expires_ms: expiry ?? undefined })}\n`;
    if (this.buffer.length < BUFFER_LENGTH) return;
    const blob = new Blob([this.buffer]);
    this.blobs.push(blob);
    [this.buffer, this.bytes] = ["", this.bytes + blob.size];
    if (this.bytes > FILE_BYTES_MAX) throw new Error("the file would have more than 1 GiB: use gtstore export");
  }

  /** @param {Listed[]} batch @param {import("./task.js").Task} task */
  async add(batch, task) {
    const reads = batch.map(({ key }) => ({ op: "get", ...toField(key) }));
    const results = await runBatch(this.keyspace, reads, task.signal);
    const others = [];
    for (const [at, { values = [], code, detail }] of results.entries()) {
      for (const { value, value_base64, expires_ms } of values) {
        this.write(batch[at].key, { value, value_base64 }, expires_ms);
      }
      this.keys += Number(values.length > 0);
      if (code === "wrong_kind") others.push(batch[at]);
      else if (code) this.failures.add(`${shown(batch[at].key)}: ${detail}`);
    }
    if (others.length) await this.addCollections(others, task);
  }

  /** Exports a batch of collections. The first read of each is sent in one batch, and a small collection needs no
   * other.
   * @param {Listed[]} batch @param {import("./task.js").Task} task */
  async addCollections(batch, task) {
    const run = runnerOf(this.keyspace, task.signal);
    const details = await insist(() => describe(this.keyspace, batch), task.signal);
    const firsts = await run(batch.map(({ key }, at) => readCommand(key, details[at].type ?? "")));
    for (const [at, { key }] of batch.entries()) {
      const { type, expires_ms: expiry, detail } = details[at];
      try {
        if (!type) throw new KeyFailure(detail);
        if (type === "none") continue;
        if (type === "string") {
          const check = await this.guard(key, task);
          const value = await readLongString(run, key);
          await check();
          this.write(key, toField(value, "value"), expiry);
          this.keys += 1;
        } else {
          const slices = readElements(run, key, type, firsts[at], () => this.guard(key, task));
          await this.addSlices(key, details[at], slices, task);
        }
      } catch (error) {
        if (!(error instanceof KeyFailure)) throw error;
        this.failures.add(`${shown(key)}: ${error.message}`);
      }
    }
  }

  /** Returns a function that fails the key if it has changed since. What is read by position needs that.
   * @param {string} key @param {import("./task.js").Task} task */
  async guard(key, task) {
    const version = async () => {
      const [result] = await runBatch(this.keyspace, [{ op: "ttl", ...toField(key) }], task.signal);
      if (result.code) throw new KeyFailure(result.detail);
      return result.version;
    };
    const before = await version();
    return async () => {
      if ((await version()) !== before) throw new KeyFailure("it changed while it was read; use gtstore export");
    };
  }

  /** A slice is written once it is known whether another follows.
   * @param {string} key @param {import("./listing.js").Details} details @param {AsyncGenerator<any[]>} slices
   * @param {import("./task.js").Task} task */
  async addSlices(key, { type, expires_ms: expiry }, slices, task) {
    let [offset, elements] = [0, /** @type {any[]} */ ([])];
    /** @param {true} [more] */
    const flush = (more) =>
      elements.length && this.write(key, { type, offset: offset || undefined, more, elements }, expiry);
    for await (const next of slices) {
      task.check();
      if (!next.length) continue;
      flush(true);
      [offset, elements] = [offset + elements.length, next];
    }
    flush();
    this.keys += Number(elements.length > 0);
  }
}
