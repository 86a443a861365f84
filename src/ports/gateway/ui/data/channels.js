// Channels: those that have subscribers, publishing to one, and listening to a pattern.

import { remember } from "../core/address.js";
import { refusalOf } from "../core/api.js";
import { bytes, capital, clock, count, counted } from "../core/format.js";
import { keyPath } from "../core/keys.js";
import { bytesOf, cliCommand, pairsOf, postRedis, redis, wordText } from "../core/redis.js";
import { may, patterns } from "../core/rights.js";
import { el, fill, update, VERBATIM } from "../parts/dom.js";
import { askForm } from "../parts/form.js";
import { table } from "../parts/table.js";
import { badge, button, card, code, empty, note, notice } from "../parts/widgets.js";
import { valueField } from "./value-field.js";

/** @typedef {import("../core/redis.js").Word} Word */
/** @typedef {{name: string | {base64: string}, subscribers: number, isSharded: boolean}} Channel */

/** Rights name channels as keys of this keyspace. */
const RIGHTS = "@channels";
/** Channels belong to no database. */
const DATABASE = "redis-0";
const [CENSUS_MS, POLL_MS] = [10000, 1000];
const [CHANNELS_MAX, MESSAGES_MAX] = [200, 300];

/** @param {Page} page */
export function channels(page) {
  const own = patterns("read", RIGHTS).find((it) => it.prefix);
  const mayPublish = patterns("write", RIGHTS).length > 0;
  const first = `${(own?.key ?? "").replace(/[*?[\\]/g, "\\$&")}*`;
  let pattern = page.query.get("pattern") || first;
  const field = el("input", { ...VERBATIM, type: "search", "aria-label": "Pattern of channels", value: pattern });
  const [list, result, messages] = [el("div.stack.sheet"), el("output"), listener(() => pattern)];
  const form = el("form.inline", { submit }, field, el("button", null, "Show"));
  const publisher = mayPublish && button("Publish a message", () => publish(), ".main");
  const refusal = empty("You may not list channels.", "That needs a right such as ", code(`read ${RIGHTS}/*`), ".");
  const left = card("Channels with subscribers", publisher, result, own ? [form, list] : refusal);
  page.root.append(el("div.columns.channels", null, left, own && messages.node));

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    pattern = field.value || first;
    remember({ pattern: field.value });
    read();
  }

  /** @param {Channel} [channel] */
  async function publish(channel) {
    const [name, message, line] = [valueField("Channel", 1, channel?.name), valueField("Message", 5), el("pre")];
    const commands = () => [[channel?.isSharded ? "SPUBLISH" : "PUBLISH", name.bytes(), message.bytes()]];
    const input = () => fill(line, cliCommand(DATABASE, commands()));
    const effect = note("Those who are subscribed now get it, and it is not stored. The same on the command line:");
    const submit = async () => {
      const [receivers] = await redis(DATABASE, commands());
      fill(result, notice("good", `Published to ${counted(receivers, "subscriber")}.`));
    };
    (channel ? message : name).area.autofocus = true;
    input();
    const fields = [el("div.stack.element-form", { input }, name.node, message.node, effect, line)];
    await askForm({ title: "Publish a message", verb: "Send", fields, submit });
  }

  /** @param {Channel} channel */
  function publishButton(channel) {
    const { name, isSharded } = channel;
    const path = keyPath(typeof name === "string" ? { key: name } : { key_base64: name.base64 });
    const it = el("button", { value: `${isSharded} ${path}`, click: () => publish(channel) }, "Publish");
    return may("write", { keyspace: RIGHTS, path }) && el("span.row-actions", null, it);
  }

  async function read() {
    if (document.hidden || !own) return;
    const asked = pattern;
    try {
      const { rows, total, patternCount } = await census(asked);
      if (asked !== pattern) return;
      const all = table("Channels", rows, [
        { head: "Channel", cell: (it) => [el("span.bytes", null, wordText(it.name)), it.isSharded && note("sharded")] },
        { head: "Subscribers", kind: "number", cell: (it) => count(it.subscribers) },
        mayPublish && { head: "", cell: publishButton },
      ]);
      const none = empty("No channel matches.", "A channel exists while a Redis client subscribes to it.");
      const cut = total > rows.length && `${count(rows.length)} of ${count(total)} channels; narrow the pattern. `;
      const patterns = patternCount > 0 && `Clients also subscribe to ${counted(patternCount, "pattern")}.`;
      update(list, total ? all : none, note(cut, patterns));
    } catch (error) {
      update(list, notice("bad", `The channels cannot be listed: ${refusalOf(error).message}.`));
    }
  }

  const timer = setInterval(read, CENSUS_MS);
  page.until(() => clearInterval(timer));
  page.until(messages.stop);
  read();
}

/** @param {string} pattern */
async function census(pattern) {
  const lists = ["CHANNELS", "SHARDCHANNELS"].map((verb) => ["PUBSUB", verb, pattern]);
  const [patternCount, ...names] = await redis(DATABASE, [["PUBSUB", "NUMPAT"], ...lists]);
  const counts = ["NUMSUB", "SHARDNUMSUB"].map((verb, at) => ["PUBSUB", verb, ...names[at].slice(0, CHANNELS_MAX)]);
  const total = names[0].length + names[1].length;
  /** @type {Channel[]} */
  const rows = (total ? await redis(DATABASE, counts) : []).flatMap((flat, at) =>
    pairsOf(flat).map(([name, subscribers]) => ({ name, subscribers, isSharded: at === 1 })),
  );
  return { rows: rows.sort((one, other) => other.subscribers - one.subscribers), total, patternCount };
}

/** @param {{channel: Word, message: Word, bytes: number}} heard */
function messageLine({ channel, message, bytes: size }) {
  const cut = size > bytesOf(message).length && el("small", null, ` … ${bytes(size)} in all`);
  const head = el("small", null, `${clock(Date.now())} `, el("b", null, wordText(channel)));
  return el("li", null, head, el("span.bytes", null, wordText(message, Infinity), cut));
}

/** The messages for a pattern, the newest first.
 * @param {() => string} pattern */
function listener(pattern) {
  const [state, lines] = [el("div"), el("ol.messages", { tabindex: 0, "aria-label": "Messages" })];
  const toggle = button("Listen", () => (id ? stop() : start()));
  /** Names the subscription while there is one. */
  let id = "";

  function stop() {
    id = "";
    fill(toggle, "Listen");
    fill(state, note("Listen to see what is published to the channels of the pattern."));
  }

  async function start() {
    const own = (id = crypto.getRandomValues(new Uint32Array(4)).join("-"));
    fill(toggle, "Stop");
    for (let [heard, hasFailed] = ["", false]; own === id; await new Promise((go) => setTimeout(go, POLL_MS))) {
      const listen = pattern();
      const answer = await postRedis(DATABASE, { listen, listener: own }).catch(refusalOf);
      if (own !== id) return;
      if (answer instanceof Error) {
        hasFailed = true;
        update(state, notice("bad", `${capital(answer.message)}.`));
        continue;
      }
      update(state, badge("good", `listening to ${listen}`));
      if (heard === listen && (answer.new || hasFailed)) add(gap("The subscription was interrupted here."));
      answer.messages.map(messageLine).forEach(add);
      if (answer.dropped) add(gap(`${counted(answer.dropped, "more message")} came too fast to be shown.`));
      [heard, hasFailed] = [listen, false];
    }
  }

  /** @param {string} words */
  const gap = (words) => el("li", null, badge("warn", words));

  /** @param {HTMLElement} line */
  function add(line) {
    lines.prepend(line);
    lines.children[MESSAGES_MAX]?.remove();
  }

  stop();
  return { node: card("Messages", toggle, state, lines), stop };
}
