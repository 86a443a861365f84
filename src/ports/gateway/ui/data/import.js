// Imports a file of JSON Lines as `gtstore import` does, after a dry run.

import { refusalOf } from "../core/api.js";
import { count, counted, quoted } from "../core/format.js";
import { confirmAction } from "../parts/confirm.js";
import { el } from "../parts/dom.js";
import { askForm, field } from "../parts/form.js";
import { notice } from "../parts/widgets.js";
import { DryRun } from "./dry-run.js";
import { batches, fromField, runBatch, shown, toField } from "./listing.js";
import { linesOf, OTHER_FORMATS, parseRecord } from "./records.js";
import { KeyFailure, runnerOf, writeSlice } from "./slices.js";
import { runTask } from "./task.js";

/** @typedef {import("./records.js").FileRecord & {line: number, bytes: number}} Pending */
/** @typedef {import("./task.js").Task} Task */

/** A browser has six connections to a server, and the page's polls and watch need some. */
const COLLECTIONS_AT_ONCE = 4;

/** Resolves to whether anything may have been written.
 * @param {Keyspace} keyspace */
export async function importFile(keyspace) {
  const input = el("input", { type: "file", required: true });
  const fields = [field("A file of JSON Lines", input, `Such as {"key":"k","value":"v"}. ${OTHER_FORMATS}.`)];
  const isChosen = await askForm({ title: `Import into ${keyspace.name}`, fields, verb: "Dry run", submit() {} });
  const [file, plan] = [input.files?.[0], new DryRun(keyspace)];
  if (!isChosen || !file) return false;
  const { values, failures } = plan;
  const found = () => `${counted(values.count, "value")} to write, ${count(plan.expired)} expired.`;
  const trial = { title: "Dry run", tally: found, unfinished: "Nothing was written.", failures };
  const isRead = await runTask(trial, async (task) => {
    await plan.read(file, task);
    return !values.count && notice("warn", `${file.name} has nothing to import as JSON Lines.`);
  });
  const load = new Load(plan);
  if (!isRead || !values.count || !(await confirmAction(question(file, plan, load.keepsSiblings)))) return false;
  const unfinished = "What is written stays, and a collection may be incomplete. Import the file again for the rest.";
  await runTask({ title: "Import", tally: () => load.tally(), unfinished, failures }, async (task) => {
    await load.read(file, task);
    return failures.count ? notice("warn", "These were not imported:") : notice("good", "The whole file is imported.");
  });
  return true;
}

/** @param {File} file @param {DryRun} plan @param {boolean} keepsSiblings */
function question({ name }, { keyspace, values, failures, expired, repeats, unused }, keepsSiblings) {
  const rule = keepsSiblings ? "Each becomes a sibling of what its key has" : "Each replaces what its key has";
  const details = [
    values.block(),
    expired > 0 && notice("info", `Skipped: ${counted(expired, "expired value")}.`),
    repeats > 0 && !keepsSiblings && notice("warn", `Keys repeat ${counted(repeats, "time")}: the last value wins.`),
    unused.size > 0 && notice("warn", `These fields are left out: ${[...unused].join(", ")}.`),
    failures.count > 0 && notice("bad", `${counted(failures.count, "record")} cannot be imported:`, failures.block()),
  ];
  return {
    title: `Import ${name}?`,
    effect: `The dry run has found ${counted(values.count, "value")} for keyspace ${keyspace.name}. ${rule}.`,
    details: el("div.stack", null, details),
    command: `gtstore import ${quoted(name.replace(/^-/, "./-"))} -k ${quoted(keyspace.name)} --format jsonl`,
    verb: failures.count ? "Import the others" : "Yes, import",
  };
}

class Load {
  /** @param {DryRun} plan */
  constructor(plan) {
    this.plan = plan;
    this.keepsSiblings = !plan.keyspace.strong && plan.keyspace.conflict === "siblings";
    this.stored = 0;
    this.there = 0;
    /** Records with one key are written one after the other, so that the last wins or sees the others.
     * @type {Map<string, Pending>} */
    this.pending = new Map();
  }

  tally() {
    const { failures, expired } = this.plan;
    const others = [this.there && `${count(this.there)} already there`, expired && `${count(expired)} expired`];
    const parts = [`Imported ${counted(this.stored, "value")}`, `${count(failures.count)} failed`, ...others];
    return `${parts.filter(Boolean).join(", ")}.`;
  }

  /** @param {Blob} file @param {Task} task */
  async read(file, task) {
    const { refused } = this.plan;
    /** The line on which the present value begins. */
    let first = 0;
    for await (const { lines, share } of linesOf(file)) {
      task.advance(share);
      for (const { text, line } of lines) {
        const record = refused.has(line) ? undefined : parseRecord(text);
        if (!record?.slice?.offset) first = line;
        if (!record || this.plan.hasExpired(record)) continue;
        if (this.pending.has(record.key)) await this.flush(task);
        if (!refused.has(first)) this.pending.set(record.key, { ...record, line: first, bytes: record.value.length });
      }
      await this.flush(task);
    }
  }

  /** @param {Task} task */
  async flush(task) {
    const records = [...this.pending.values()];
    this.pending.clear();
    for (const batch of batches(records.filter(({ slice }) => !slice))) await this.putStrings(batch, task);
    const queue = records.values();
    const workers = Array.from({ length: COLLECTIONS_AT_ONCE }, () => this.putSlices(queue, task));
    // No write may be in flight when the outcome is shown.
    await Promise.allSettled(workers);
    await Promise.all(workers);
  }

  /** @param {Iterable<Pending>} queue @param {Task} task */
  async putSlices(queue, task) {
    for (const record of queue) {
      if (!record.slice) continue;
      task.check();
      try {
        await writeSlice(runnerOf(this.plan.keyspace.name, task.signal), record, record.slice);
        this.stored += Number(!record.slice.more);
      } catch (error) {
        const isOwn = error instanceof KeyFailure || [400, 409, 413].includes(refusalOf(error).status);
        if (!isOwn) throw error;
        this.fail(record, `${/** @type {Error} */ (error).message}; a part of it may be stored`);
      }
    }
  }

  /** With siblings each key is read first, since a blind put would add a duplicate with every import.
   * @param {Pending[]} batch @param {Task} task */
  async putStrings(batch, task) {
    task.check();
    /** @param {object[]} operations */
    const run = (operations) => runBatch(this.plan.keyspace.name, operations, task.signal);
    const reads = this.keepsSiblings ? await run(batch.map(({ key }) => ({ op: "get", ...toField(key) }))) : [];
    const puts = batch.flatMap((record, at) => {
      /** @type {{values?: Valued[], context?: string, detail?: string}} */
      const { values = [], context, detail } = reads[at] ?? {};
      const put = { op: "put", ...toField(record.key), value_base64: btoa(record.value), ...record.expiry };
      if (detail) this.fail(record, detail);
      else if (values.some((it) => fromField(it, "value") === record.value)) this.there += 1;
      // The context replaces a tombstone. Values stay, since nobody has resolved them.
      else return [{ record, put: { ...put, context: values.length ? undefined : context } }];
      return [];
    });
    for (const [at, { status, detail }] of (await run(puts.map(({ put }) => put))).entries()) {
      if (status === 200) this.stored += 1;
      else this.fail(puts[at].record, detail);
    }
    this.plan.checkFailures();
  }

  /** @param {Pending} record @param {string} why */
  fail({ line, key }, why) {
    this.plan.fail(line, `${shown(key)}: ${why}`);
  }
}
