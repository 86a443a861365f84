// Deletes the keys of a prefix, after it has counted them.

import { ask, Refusal, refusalOf } from "../core/api.js";
import { count, counted, quoted } from "../core/format.js";
import { keyArgument, queryOf } from "../core/keys.js";
import { confirmAction } from "../parts/confirm.js";
import { notice } from "../parts/widgets.js";
import { everyKey, insist, pathOf, shown } from "./listing.js";
import { runTask, Samples } from "./task.js";

const KEYS_SHOWN = 5;
/** The server begins no further step of a deletion after 10 seconds. */
const DELETION_TIMEOUT_MS = 30000;

/** Resolves to whether the list may be out of date.
 * @param {import("./listing.js").Scope} scope */
export async function deletePrefix(scope) {
  const [{ keyspace, prefix }, found] = [scope, new Samples(KEYS_SHOWN)];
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
  await runTask({ title: "Delete", tally, unfinished }, async (task) => {
    let cursor = "";
    for (;;) {
      const part = await insist(() => deleteSome(scope, cursor), task.signal);
      deleted += part.deleted;
      if (!part.cause) return notice("good", "Done.");
      if (!part.deleted && (part.next ?? "") === cursor) throw new Refusal(504, part.cause.detail);
      cursor = part.next ?? "";
      task.advance(deleted / found.count);
      task.check();
    }
  });
  return true;
}

/** Has the server delete keys, which it audits as one deletion. The result has a `cause` if keys may be left.
 * @param {import("./listing.js").Scope} scope @param {string} cursor
 * @returns {Promise<{deleted: number, next?: string | null, cause?: {detail: string}}>} */
async function deleteSome({ keyspace, prefix }, cursor) {
  const path = `/v1/keys?${prefix ? `prefix=${pathOf(prefix)}` : "all=true"}&${queryOf({ keyspace, cursor })}`;
  try {
    return await ask("DELETE", path, { timeoutMs: DELETION_TIMEOUT_MS });
  } catch (error) {
    const { code, problem } = refusalOf(error);
    if (code === "partly_deleted") return problem;
    throw error;
  }
}
