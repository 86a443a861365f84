// Backups and mirrors. Both are programs outside the servers, so this shows them and the commands that start them.

import { ask, get, refusalOf } from "../core/api.js";
import { count, moment, percent, span, UNKNOWN } from "../core/format.js";
import { keyAddress } from "../core/keys.js";
import { mayList } from "../core/rights.js";
import { el, update } from "../parts/dom.js";
import { table } from "../parts/table.js";
import { badge, card, code, figure, link, meter, note } from "../parts/widgets.js";
import { silence } from "./parts.js";

/** A backup that has not read for this long is stalled, and so is a mirror that has not reported or caught up. */
const STALLED_MS = 20000;
/** Where mirrors into this cluster keep their records. */
const RECORDS = { keyspace: "mirrors", path: "" };

/** @param {string} keyspace */
const keyspaceLink = (keyspace) => link(keyAddress({ keyspace, path: "" }), keyspace);

/** @param {Page} page */
export function backups(page) {
  const [gaps, saved] = [el("div.stack"), el("div.stack")];
  const [outgoing, incoming] = [el("div.stack.outgoing"), el("div.stack.incoming")];
  const backUp = [
    note("Take one on the machine that is to keep it. Further runs into the same directory save only the changes."),
    el("pre", null, "gtstore backup create DIRECTORY"),
  ];
  const mirror = [
    note("A mirror keeps a copy of one keyspace in another cluster, for as long as this runs:"),
    el("pre", null, "gtstore mirror -k KEYSPACE --to OTHER-MANAGER"),
  ];
  page.root.append(gaps, card("Backups", null, saved, backUp), card("Mirrors", null, outgoing, incoming, mirror));
  let isReading = false;
  page.follow(["backups", "keyspaces"], async ({ backups: told, keyspaces }) => {
    update(gaps, silence(told));
    if (!told) return;
    update(saved, last(told), told.running.length > 0 && running(told));
    update(outgoing, told.mirrors.length ? mirrorsFrom(told.mirrors) : el("p", null, "No mirror reads this cluster."));
    if (isReading || !keyspaces?.some(({ name }) => name === RECORDS.keyspace) || !mayList(RECORDS)) return;
    isReading = true;
    update(incoming, await mirrorsInto(told.at_ms).finally(() => (isReading = false)));
  });
}

/** @param {Subjects["backups"]} told */
function last({ last_age_ms: age, at_ms: now }) {
  if (age === null) return figure("Last backup", "None", "No backup has been finished with these nodes.");
  return figure("Last backup", `${span(age)} ago`, `It has the keys as of ${moment(now - age)}.`);
}

/** @param {Subjects["backups"]} told */
const running = (told) =>
  table("Running backups", told.running, [
    { head: "State", cell: ({ idle_ms: ms }) => (ms < STALLED_MS ? badge("good", "running") : quiet("stalled", ms)) },
    { head: "Begun", cell: (it) => `${span(it.age_ms)} ago` },
    { head: "Sectors read", cell: (it) => meter(it.shards_done, it.shards, percent(100 * it.shards_done / it.shards)) },
  ]);

/** @param {string} word @param {number} ms */
const quiet = (word, ms) => badge("warn", `${word} for ${span(ms)}`);

/** @param {number | null} lag */
function state(lag) {
  if (lag === null) return badge("info", "first copy");
  return lag < STALLED_MS ? badge("good", "up to date") : badge("warn", "behind");
}

/** @param {MirrorReport} it */
const isSilent = (it) => it.report_age_ms >= STALLED_MS;

/** @param {MirrorReport[]} mirrors */
const mirrorsFrom = (mirrors) =>
  table("Mirrors from this cluster", mirrors, [
    { head: "From here", cell: (it) => keyspaceLink(it.keyspace) },
    { head: "To", kind: "wide", cell: (it) => [`${it.copy} at `, code(it.target)] },
    { head: "State", cell: (it) => (isSilent(it) ? quiet("silent", it.report_age_ms) : state(it.lag_ms)) },
    { head: "Lag", kind: "number", cell: (it) => (isSilent(it) ? UNKNOWN : span(it.lag_ms)) },
    { head: "Keys copied", kind: "number", cell: (it) => count(it.keys) },
    { head: "Runs at", cell: (it) => [it.addr?.replace(/:\d+$/, ""), it.user && ` as ${it.user}`] },
  ]);

/** @param {number} now */
async function mirrorsInto(now) {
  try {
    /** @type {{keys: Keyed[]}} */
    const { keys } = await get(`/v1/keys?keyspace=${RECORDS.keyspace}`);
    const names = keys.flatMap(({ key }) => (key && !key.includes("/") ? [key] : [])).sort();
    if (!names.length) return null;
    const body = JSON.stringify({ then: names.map((key) => ({ op: "get", key })) });
    const { results } = await ask("POST", `/v1/txn?keyspace=${RECORDS.keyspace}`, { body });
    const rows = names.map((name, at) => ({ name, ...readRecord(results[at].values[0]?.value, now) }));
    return table("Mirrors into this cluster", rows, [
      { head: "Into here", cell: (it) => keyspaceLink(it.name) },
      { head: "From cluster", cell: (it) => code(it.source.slice(0, 8)) },
      { head: "State", cell: (it) => (it.source ? state(it.lag) : badge("info", "barred")) },
      { head: "Lag", kind: "number", cell: (it) => span(it.lag) },
    ]);
  } catch (error) {
    return note(`Mirrors into this cluster cannot be shown: ${refusalOf(error).message}.`);
  }
}

/** Parses a mirror's progress record into its source cluster and its lag. Any other value bars mirrors from the
 * keyspace, and gives an empty `source`.
 * @param {string} text @param {number} now */
function readRecord(text, now) {
  try {
    const { source, complete_until: until } = JSON.parse(text);
    return { source: String(source ?? ""), lag: source && until ? Math.max(now - Date.parse(until), 0) : null };
  } catch {
    return { source: "", lag: null };
  }
}
