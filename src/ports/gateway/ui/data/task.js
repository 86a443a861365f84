// A long action in a dialog: its progress, Stop, and what has become of it.
//
// Deletes, exports and imports run in the page as ordinary requests, so the user's rights, rate limits and audit apply
// to each. No server keeps a job, and closing the tab ends it after the request in flight.

import { Refusal } from "../core/api.js";
import { capital, count } from "../core/format.js";
import { openDialog } from "../parts/dialog.js";
import { el, fill } from "../parts/dom.js";
import { button, notice } from "../parts/widgets.js";

const SAMPLES_MAX = 20;

/** `check` throws once the user has pressed Stop. `advance` takes the share that is done.
 * @typedef {{signal: AbortSignal, check: () => void, advance: (share: number) => void}} Task */

/** Counts lines of text, and keeps the first ones. */
export class Samples {
  constructor(most = SAMPLES_MAX) {
    this.most = most;
    this.count = 0;
    /** @type {string[]} */
    this.first = [];
  }

  /** @param {string} line */
  add(line) {
    if (this.count++ < this.most) this.first.push(line);
  }

  block() {
    const more = this.count - this.first.length;
    return this.count > 0 && el("pre", null, this.first.join("\n"), more > 0 && `\nand ${count(more)} more`);
  }
}

/** Resolves to whether `work` has come to its end. The dialog then shows what that returns, or closes if it is nothing.
 * `tally` says what is done so far, and `unfinished` what an early end leaves behind.
 * @param {{title: string, tally: () => string, unfinished: string, failures?: Samples}} action
 * @param {(task: Task) => Promise<Child | void>} work */
export async function runTask({ title, tally, unfinished, failures }, work) {
  const [stopper, ended] = [new AbortController(), new AbortController()];
  const { signal } = stopper;
  const [bar, words] = [el("progress.plain", { value: 0, "aria-label": title }), el("p", null, tally())];
  const outcome = el("div.stack", { role: "status" }, bar);
  const end = button("Stop", () => (ended.signal.aborted ? dialog.close() : stop()));
  const parts = [el("h2", null, title), words, outcome, el("div.buttons", null, end)];
  /** @type {HTMLDialogElement} */
  const dialog = el("dialog.confirm.task", { "aria-label": title }, parts);
  /** @param {Event} [event] */
  function stop(event) {
    event?.preventDefault();
    stopper.abort();
    fill(end, "Stopping …");
  }
  function check() {
    fill(words, tally());
    if (signal.aborted) throw new Refusal(0, "stopped");
  }
  for (const name of ["cancel", "close"]) dialog.addEventListener(name, stop, { signal: ended.signal });
  addEventListener("beforeunload", (event) => event.preventDefault(), { signal: ended.signal });
  openDialog(dialog);
  try {
    const result = await work({ signal, check, advance: (share) => (bar.value = share) });
    if (result) fill(outcome, result, failures?.block());
    else dialog.close();
    return !signal.aborted;
  } catch (error) {
    const why = capital(error instanceof Error ? error.message : String(error)).replace(/\.$/, "");
    fill(outcome, notice(signal.aborted ? "warn" : "bad", `${why}. ${unfinished}`), failures?.block());
    return false;
  } finally {
    ended.abort();
    fill(words, tally());
    fill(end, "Close");
  }
}
