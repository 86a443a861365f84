// One open key. It follows the key's changes, and never lets them replace what the user has typed.

import { refusalOf } from "../core/api.js";
import { drafts } from "../core/drafts.js";
import { capital, quoted, withNames } from "../core/format.js";
import { keyAddress, keyArgument, keyLetters, keyText, valueBytes } from "../core/keys.js";
import { follow, refresh } from "../core/poll.js";
import { may } from "../core/rights.js";
import { confirmAction } from "../parts/confirm.js";
import { el, fill, update } from "../parts/dom.js";
import { badge, button, empty, notice } from "../parts/widgets.js";
import { Collection, newCollection } from "./collection.js";
import { copies } from "./copies.js";
import { holdersIn } from "./holders.js";
import { heldBy, lockFacts, lockHolder, summary, valueBlock } from "./key-notes.js";
import { valueForm } from "./value-form.js";
import { identity, read, secondsLeft, writeIfUnchanged } from "./versions.js";
import { watchKey } from "./watch.js";

/** The least time between two reads of a key that keeps changing. */
const LIVE_MS = 300;
const COLLECTION_LIVE_MS = 1000;
const NO_STRING = "What you have typed here cannot be saved: the key is now a collection.";
const OVERTAKEN = "Nothing was done: this key has changed meanwhile. To replace what it has now, do it again.";

/** Fills `box` with a key, and returns the function that closes it.
 * @param {HTMLElement} box @param {Place} place @param {() => void} written Called after each of the user's writes. */
export function openKey(box, place, written) {
  if (!may("read", place)) {
    fill(box, empty("You may not read this key.", keyText(place.path)));
    return () => {};
  }
  const editor = new Editor(place, written);
  fill(box, editor.parts);
  return editor.follow();
}

class Editor {
  /** @param {Place} place @param {() => void} written */
  constructor(place, written) {
    this.place = place;
    this.name = keyAddress(place);
    this.written = written;
    /** The last read, or why it failed. A collection has neither.
     * @type {{found?: Found, refusal?: import("../core/api.js").Refusal}} */
    this.last = {};
    /** Reads run one after the other, so that an older one never wins. */
    this.reading = Promise.resolve();
    this.isWriting = false;
    /** Whether to warn of an unsaved draft, because it is left from earlier and was not typed just now. */
    this.isDraftOld = drafts.has(this.name);

    this.live = el("span.live");
    this.about = el("div.stack");
    this.result = el("div.stack");
    this.unsaved = el("div.stack");
    this.form = valueForm(place, this.write.bind(this), this.remove.bind(this));
    this.copies = copies(place);
    const changed = () => {
      fill(this.result);
      written();
      return this.read();
    };
    this.collection = new Collection(place, changed);
    this.collection.allow(may("write", place));
    this.types = newCollection(place, changed);
    const header = el("header", null, el("h2.key", null, keyText(place.path)), this.live);
    const answer = el("output", null, this.result, this.unsaved);
    this.parts = [header, this.about, this.collection.node, this.form.node, this.types, answer, this.copies.node];
  }

  follow() {
    let timer = 0;
    const readNext = async () => {
      await this.reading;
      timer = 0;
      this.read();
    };
    const readSoon = () => (timer = timer || setTimeout(readNext, this.collection.type ? COLLECTION_LIVE_MS : LIVE_MS));
    const endWatch = watchKey(
      this.place,
      ({ version }) => {
        this.collection.version = version ?? this.collection.version;
        readSoon();
      },
      (isLive) => update(this.live, isLive ? badge("good", "live") : badge("info", "not live")),
    );
    const endHealth = follow("health", () => {
      const { found, refusal } = this.last;
      // Read a lock again with each health poll. Renewing its lease makes no new version, so the watch misses that.
      if (refusal || (found && lockHolder(found))) readSoon();
      this.draw();
    });
    this.read();
    return () => {
      clearTimeout(timer);
      endWatch();
      endHealth();
    };
  }

  read() {
    this.reading = this.reading.then(async () => {
      this.last = await this.find().then((found) => ({ found }), (error) => ({ refusal: refusalOf(error) }));
      this.draw();
    });
    return this.reading;
  }

  /** Resolves to nothing if the key is a collection. */
  async find() {
    if (this.collection.type && (await this.collection.read())) return undefined;
    return read(this.place).catch(async (error) => {
      if (refusalOf(error).code === "wrong_kind" && (await this.collection.read())) return undefined;
      throw error;
    });
  }

  draw() {
    if (this.isWriting) return;
    const [{ place }, { found, refusal }, draft] = [this, this.last, drafts.get(this.name)];
    const holder = holdersIn(place.keyspace).get(keyLetters(place.path));
    const isWritable = may("write", place) && !holder;
    const state = found && summary(place, found, isWritable ? (dot) => this.resolve(dot) : null);
    const trouble = refusal && notice("bad", `It cannot be read: ${withNames(refusal.message)}.`);
    update(this.about, holder && heldBy(holder), trouble, state, found && lockFacts(found));
    this.collection.allow(isWritable);
    this.types.hidden = !(isWritable && found?.version && !found.versions.length);
    this.copies.node.hidden = !found;
    const discard = el("div", null, button("Discard my text", () => this.discard()));
    if (!found) {
      this.form.node.hidden = this.form.node.hidden || !draft;
      if (!refusal) update(this.unsaved, draft && this.collection.type && notice("warn", NO_STRING, discard));
      return;
    }
    this.form.show(found, isWritable);
    const isOvertaken = draft?.base !== identity(found);
    const words = ["What you have typed here is not saved. ", isOvertaken && "Since then the key has changed. "];
    const stored = found.versions.length === 1 && ["It has now:", valueBlock(found.versions[0])];
    update(this.unsaved, draft && (isOvertaken || this.isDraftOld) && notice("warn", words, stored, discard));
  }

  discard() {
    drafts.delete(this.name);
    this.isDraftOld = false;
    fill(this.result);
    this.draw();
  }

  /** @param {import("./versions.js").Change} change @param {import("./value-form.js").Draft} [sent] */
  async write(change, sent) {
    if (this.isWriting) return;
    this.isWriting = true;
    fill(this.result);
    try {
      const done = await writeIfUnchanged(this.place, change);
      await this.read();
      if (done && drafts.get(this.name) === sent) drafts.delete(this.name);
      // The user is now shown what is stored, so saving the draft again is meant to replace that.
      const draft = drafts.get(this.name);
      if (draft && this.last.found && this.result.isConnected) draft.base = identity(this.last.found);
      this.isDraftOld = Boolean(draft);
      fill(this.result, done ? notice("good", done) : notice("warn", OVERTAKEN));
      this.written();
      this.copies.read();
    } catch (error) {
      const { code, message } = refusalOf(error);
      fill(this.result, notice("bad", `${capital(withNames(message))}.`));
      if (code === "held") refresh("health");
    }
    this.isWriting = false;
    this.draw();
  }

  /** @param {string} dot */
  resolve(dot) {
    const { found } = this.last;
    const kept = found?.versions.find((version) => version.dot === dot);
    if (found && kept) this.write({ base: identity(found), body: valueBytes(kept), ttl: secondsLeft(kept) });
  }

  async remove() {
    const [{ found }, { keyspace, path }] = [this.last, this.place];
    if (!found) return;
    const key = keyText(path);
    const isAgreed = await confirmAction({
      title: `Delete ${key}?`,
      effect: `The key is deleted from keyspace ${keyspace}. This cannot be undone.`,
      command: `gtstore del -k ${quoted(keyspace)} ${keyArgument(path)}`,
      verb: "Yes, delete it",
    });
    if (isAgreed) await this.write({ base: identity(found) });
  }
}
