// Deletes the keys of a prefix, after it has counted them.

import { count, counted, quoted } from "../core/format.js";
import { keyArgument } from "../core/keys.js";
import { confirmAction } from "../parts/confirm.js";
import { notice } from "../parts/widgets.js";
import { everyKey, pathOf, runBatch, shown, toField } from "./listing.js";
import { runnerOf } from "./slices.js";
import { runTask, Samples } from "./task.js";

const KEYS_SHOWN = 5;

/** Resolves to whether the list may be out of date.
 * @param {import("./listing.js").Scope} scope @param {boolean} isStrong */
export async function deletePrefix(scope, isStrong) {
  const [{ keyspace, prefix }, found, failures] = [scope, new Samples(KEYS_SHOWN), new Samples()];
  const soFar = () => `Found ${counted(found.count, "key")}.`;
  const counting = { title: "Count", tally: soFar, unfinished: "Nothing was deleted." };
  const isCounted = await runTask(counting, async (task) => {
    for await (const batch of everyKey(scope, task)) for (const { key } of batch) found.add(shown(key));
    return !found.count && notice("info", "There is nothing to delete.");
  });
  if (!isCounted || !found.count) return isCounted;
  const isAgreed = await confirmAction({
    title: `Delete ${counted(found.count, "key")}?`,
    effect: `Every key ${prefix && `that begins with ${shown(prefix)} `}is deleted from keyspace ${keyspace}, ` +
      "also one that was written since the count. This cannot be undone.",
    details: found.block(),
    command: `gtstore del -k ${quoted(keyspace)} ${prefix ? keyArgument(pathOf(prefix), "--prefix") : "--all"}`,
    verb: "Yes, delete them",
    name: prefix ? "" : keyspace,
  });
  if (!isAgreed) return false;
  let deleted = 0;
  const tally = () => `Deleted ${count(deleted)} of ${counted(found.count, "key")}.`;
  const unfinished = "At least so many are gone. Do it again for the rest.";
  await runTask({ title: "Delete", tally, unfinished, failures }, async (task) => {
    for await (const batch of everyKey(scope, task)) {
      const results = isStrong
        ? await runnerOf(keyspace, task.signal)(batch.map(({ key }) => ["DEL", key]))
        : await runBatch(keyspace, batch.map(({ key }) => ({ op: "delete", ...toField(key) })), task.signal);
      for (const [at, result] of results.entries()) {
        const why = result.error ?? result.detail;
        if (why) failures.add(`${shown(batch[at].key)}: ${why}`);
        deleted += Number(result === 1 || result.status === 200);
      }
    }
    return failures.count ? notice("bad", `${counted(failures.count, "key")} may be left:`) : notice("good", "Done.");
  });
  return true;
}
