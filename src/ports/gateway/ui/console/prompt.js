// The prompt: its line, history, completion and keyspace. The history may hold values, so it is never stored.

import { refusalOf } from "../core/api.js";
import { known } from "../core/poll.js";
import { el, fill, VERBATIM } from "../parts/dom.js";
import { offered, run } from "./commands.js";
import { transcript } from "./transcript.js";

/**
 * @typedef {object} Language
 * @property {string} name
 * @property {string} keyspace The first one.
 * @property {string} errorWord
 * @property {(keyspace: string) => string} label
 * @property {typeof run} run
 * @property {(line: string) => string[]} completions
 * @property {() => unknown} [prepare] Called when the prompt gets the focus.
 * @property {() => boolean} [isBound] Whether the keyspace must stay, because commands are queued for it.
 */

/** @type {Language} */
const GTSTORE = {
  name: "gtstore", keyspace: "default", errorWord: "error:", label: (name) => `gtstore:${name}>`, run, completions,
};

export function commandPrompt(language = GTSTORE) {
  const log = transcript(`Type a ${language.name} command, or help. Tab completes, ↑ recalls, Esc closes.`);
  const [label, hints] = [el("b.prompt"), el("p.note.hints", { role: "status" })];
  const focus = language.prepare;
  const field = el("input", { ...VERBATIM, name: "command", "aria-label": "Command", keydown, paste, focus });
  const history = lineHistory();
  let keyspace = "";
  /** Lines run in their order, so that `use` holds for those typed ahead. */
  let running = Promise.resolve();
  /** How often a change of the keyspace has failed. Lines typed ahead of that were meant for the other one. */
  let failedUses = 0;

  /** @param {string} name */
  function use(name) {
    if (!language.isBound?.()) keyspace = name;
    fill(label, language.label(keyspace));
  }

  /** @param {string} line @param {number} failedBefore */
  async function execute(line, failedBefore) {
    log.add("asked", `${label.textContent} ${line}`);
    if (failedBefore !== failedUses) return log.add("bad", "Not run, because the keyspace could not be changed.");
    try {
      log.add("good", await language.run(line, keyspace, { use, clear: log.clear }));
    } catch (error) {
      if (/^\s*(gtstore\s+)?(use|select)\s/i.test(line)) failedUses++;
      log.add("bad", `${language.errorWord} ${refusalOf(error).message}`);
    }
    fill(label, language.label(keyspace));
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    const line = field.value;
    if (!line.trim()) return;
    history.add(line);
    field.value = "";
    running = running.then(execute.bind(null, line, failedUses)).catch(reportError);
  }

  /** Refuses to paste several lines. The field would join them, so `DEL a` followed by `GET b` would delete both keys.
   * @param {ClipboardEvent} event */
  function paste(event) {
    if (!/[\r\n]/.test(event.clipboardData?.getData("text").trim() ?? "")) return;
    event.preventDefault();
    fill(hints, "Nothing was pasted: the prompt takes one line at a time.");
  }

  /** @param {KeyboardEvent} event */
  function keydown(event) {
    // Where there is nothing to complete, Tab moves the focus as usual.
    const words = event.key === "Tab" && !event.shiftKey && field.value ? language.completions(field.value) : [];
    fill(hints, words.length > 1 && words.join("  "));
    if (words.length) field.value = field.value.replace(/\S*$/, "") + commonStart(words.map((word) => `${word} `));
    else if (event.key === "ArrowUp") field.value = history.step(-1, field.value);
    else if (event.key === "ArrowDown") field.value = history.step(1, field.value);
    else return;
    event.preventDefault();
  }

  use(language.keyspace);
  return { node: el("div.pane", null, log.node, hints, el("form.line", { submit }, label, field)), field, use };
}

function lineHistory() {
  /** The prompt's history. The last item is the line being typed. */
  const lines = [""];
  let at = 0;
  return {
    /** @param {string} line */
    add(line) {
      if (lines[lines.length - 2] !== line) lines.splice(-1, 0, line);
      at = lines.length - 1;
    },
    /** @param {number} by @param {string} typed */
    step(by, typed) {
      if (at === lines.length - 1) lines[at] = typed;
      at = Math.min(Math.max(at + by, 0), lines.length - 1);
      return lines[at];
    },
  };
}

/** The commands, options or keyspaces that the last word of a line may become.
 * @param {string} line */
function completions(line) {
  const before = line.replace(/^\s*(gtstore\s+)?(help\s+)?/, "").split(/\s+/);
  const [begun = "", head] = [before.pop(), before.map((word) => `${word} `).join("")];
  const keyspaces = known.keyspaces?.map(({ name }) => name) ?? [];
  const all = offered().flatMap(({ name, options }) => {
    if (name.startsWith(head)) return [name.slice(head.length)];
    return head.startsWith(`${name} `) && begun.startsWith("-") ? options : [];
  });
  if (/(^use| -k| --keyspace) $/.test(head)) all.push(...keyspaces);
  if (begun.startsWith("@")) all.push(...keyspaces.map((name) => `@${name}`));
  return [...new Set(all.map((words) => words.split(" ")[0]))].filter((word) => word.startsWith(begun));
}

/** @param {string[]} words */
function commonStart([first, ...others]) {
  const end = [...first].findIndex((letter, at) => others.some((other) => other[at] !== letter));
  return end < 0 ? first : first.slice(0, end);
}
