// Follows the requests for a prefix on all nodes, for a minute.

import { remember } from "../core/address.js";
import { ask } from "../core/api.js";
import { counted, quoted } from "../core/format.js";
import { queryOf } from "../core/keys.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { card, code, empty, keyspaceOptions, note, notice, refusalNotice } from "../parts/widgets.js";
import { silence } from "./parts.js";
import { requestTable } from "./requests.js";

const FOLLOW_MS = 60000;
const POLL_MS = 1000;
const ROWS_MAX = 200;
const START = "Follow for a minute";

/** @typedef {{path: string, until: number, requests: TimedRequest[], total: number, isPartial: boolean}} Following */

/** @param {Page} page */
export function follow(page) {
  // One id for all runs, so that a new prefix takes the place of the last one at the nodes.
  const id = String(crypto.getRandomValues(new Uint32Array(1))[0]);
  const keyspace = el("select", { "aria-label": "Keyspace" });
  const value = page.query.get("prefix");
  const prefix = el("input", { ...VERBATIM, "aria-label": "Prefix", placeholder: "Prefix, or all keys", value });
  const [toggle, left, command] = [el("button.main", null, START), el("small"), code("")];
  const [gaps, rows] = [el("div.stack"), el("div.stack")];
  const form = el("form.activity-bar", { submit, input: showCommand }, keyspace, prefix, toggle, left);
  const words = note("Reads and writes of all protocols, without values and transactions. The same: ", command);
  page.root.append(gaps, card("Follow a prefix", null, form, words, rows));
  /** @type {Following | null} */
  let running = null;

  function showCommand() {
    const dashes = prefix.value.startsWith("-") ? "-- " : "";
    fill(command, `gtstore follow -k ${quoted(keyspace.value)} ${dashes}${quoted(prefix.value)}`);
  }

  /** @param {Following | null} run */
  function setRunning(run) {
    running = run;
    keyspace.disabled = prefix.readOnly = Boolean(run);
    fill(toggle, run ? "Stop" : START);
    fill(left);
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    if (running) return setRunning(null);
    const chosen = { keyspace: keyspace.value, prefix: prefix.value };
    const path = `/v1/activity/follow?${queryOf({ id, ...chosen })}`;
    const run = { path, until: Date.now() + FOLLOW_MS, requests: [], total: 0, isPartial: false };
    remember(chosen);
    setRunning(run);
    poll(run);
  }

  /** @param {Following} run */
  async function poll(run) {
    const trouble = running === run && (await fetchMore(run));
    if (running !== run) return;
    update(gaps, trouble);
    update(rows, shown(run));
    if (Date.now() >= run.until) return setRunning(null);
    fill(left, `${Math.ceil((run.until - Date.now()) / 1000)} s left`);
    setTimeout(poll, POLL_MS, run);
  }

  page.until(() => setRunning(null));
  page.follow(["keyspaces"], ({ keyspaces = [] }) => {
    const wanted = keyspace.value || page.query.get("keyspace");
    update(keyspace, keyspaceOptions(keyspaces));
    keyspace.value = keyspaces.find(({ name }) => name === wanted)?.name ?? "default";
    showCommand();
  });
}

/** Adds the requests since the last poll. Returns a notice if some could not be had.
 * @param {Following} run */
async function fetchMore(run) {
  try {
    const told = await ask("POST", run.path);
    const requests = told.requests.reverse().concat(run.requests).slice(0, ROWS_MAX);
    Object.assign(run, { requests, total: run.total + told.requests.length, isPartial: run.isPartial || told.partial });
    return silence(told);
  } catch (error) {
    return refusalNotice(error);
  }
}

/** @param {Following} run */
function shown({ requests, total, isPartial }) {
  if (!total) return empty("No request yet.");
  const words = `${counted(total, "request")}${total > ROWS_MAX ? `; these are the newest ${ROWS_MAX}` : ""}.`;
  return [
    isPartial ? notice("info", words, " More were left out: a longer prefix shows all of its own.") : note(words),
    requestTable("Requests, newest first", requests),
  ];
}
