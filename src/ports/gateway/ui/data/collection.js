// An open key that holds a Redis collection: its size and TTL, its tables, and what can be done with them.

import { capital, counted, moment } from "../core/format.js";
import { keyText } from "../core/keys.js";
import { keyWord, redis, wordText } from "../core/redis.js";
import { el, fill, update } from "../parts/dom.js";
import { field } from "../parts/form.js";
import { button, choice, note, notice, refusalNotice } from "../parts/widgets.js";
import { apply, askChange, confirmChange, showElement } from "./changes.js";
import * as forms from "./element-forms.js";
import { elementTable } from "./element-table.js";
import { consumersOf, GROUPS, HASH, LIST, pendingOf, SET, STREAM, ZSET } from "./sources.js";

/** @typedef {import("./sources.js").Row} Row */

const { plainly, seen } = forms;

/** By the reply to TYPE. `length` is the command that counts the elements.
 * @type {Record<string, {name: string, noun: string, length: string, source: import("./sources.js").Source,
 *   form: forms.FormOf, removal: forms.Removal}>} */
const TYPES = {
  hash: { name: "hash", noun: "field", length: "HLEN", source: HASH, form: forms.hashForm, removal: forms.hashRemoval },
  list: {
    name: "list", noun: "element", length: "LLEN", source: LIST, form: forms.listForm, removal: forms.listRemoval,
  },
  set: {
    name: "set", noun: "member", length: "SCARD", source: SET, form: forms.setForm,
    removal: (key, { words }) => plainly("SREM", key, words[0]),
  },
  zset: {
    name: "sorted set", noun: "member", length: "ZCARD", source: ZSET, form: forms.zsetForm, removal: forms.zsetRemoval,
  },
  stream: {
    name: "stream", noun: "entry", length: "XLEN", source: STREAM, form: forms.entryForm,
    removal: (key, { words }) => plainly("XDEL", key, words[0]),
  },
};

/** The names of the collections, by the reply to TYPE. */
export const COLLECTION_NAMES = Object.entries(TYPES).map(([type, { name }]) => [type, capital(name)]);

/** Asks for the first element of a missing key, and resolves to whether the collection was made.
 * @param {Place} place @param {string} type */
export function createCollection(place, type) {
  const { name, form } = TYPES[type];
  const { fields, change: first } = form(keyWord(place));
  const change = () => {
    const { commands, conditions } = first();
    return { commands, conditions: [seen("The key", ["EXISTS", keyWord(place)], 0), ...conditions] };
  };
  return askChange(place.keyspace, `New ${name} ${keyText(place.path)}`, "Create", { fields, change });
}

/** The buttons that make a missing key a collection, with its first element.
 * @param {Place} place @param {() => unknown} written */
export function newCollection(place, written) {
  const buttons = COLLECTION_NAMES.map(([type, name]) =>
    button(name, async () => (await createCollection(place, type)) && written()),
  );
  return el("div.buttons", { hidden: true }, el("small", null, "Or make it a collection:"), buttons);
}

export class Collection {
  /** @param {Place} place @param {() => Promise<void>} written Reads the key again, after a write of the user. */
  constructor(place, written) {
    this.place = place;
    this.key = keyWord(place);
    this.written = written;
    /** As last read. It is "" while the key is no collection. */
    this.type = "";
    this.length = 0;
    this.expiresMs = -1;
    /** The key's version, as the watch has last told it. */
    this.version = "";
    this.isWritable = false;
    /** @type {ReturnType<typeof elementTable>[]} */
    this.tables = [];
    this.about = note();
    this.result = el("output");
    this.body = el("div.stack");
    this.node = el("div.stack.collection");
  }

  /** Resolves to whether the key is a collection. */
  async read() {
    const [{ keyspace }, { key }] = [this.place, this];
    const [{ status }, expiresMs] = await redis(keyspace, [["TYPE", key], ["PEXPIRETIME", key]]);
    const type = status in TYPES ? status : "";
    if (type) [this.length] = await redis(keyspace, [[TYPES[type].length, key]]);
    const isNew = type !== this.type;
    [this.type, this.expiresMs] = [type, expiresMs];
    if (isNew) this.build();
    else for (const table of this.tables) table.follow();
    const expiry = expiresMs > 0 ? `expires ${moment(expiresMs)}` : "no TTL";
    if (type) update(this.about, el("b", null, capital(TYPES[type].name)), ` with ${this.size()}, ${expiry}`);
    return Boolean(type);
  }

  /** @param {boolean} isWritable */
  allow(isWritable) {
    if (isWritable === this.isWritable) return;
    this.isWritable = isWritable;
    this.build();
  }

  size() {
    const { noun, source } = TYPES[this.type];
    return counted(this.length, noun, source.title.toLowerCase());
  }

  build() {
    this.tables = [];
    fill(this.result);
    if (!this.type) return fill(this.node);
    const open = (/** @type {string} */ name) => (name === "groups" ? this.showGroups() : this.showElements());
    const tabs = this.type === "stream" && choice("Table", { entries: "Entries", groups: "Groups" }, "entries", open);
    const remover = button("Delete key", () => this.attempt(() => this.remove()), ".danger");
    const actions = this.isWritable && [button("Set TTL", () => this.expire()), remover];
    fill(this.node, el("div.buttons", null, this.about, tabs, actions), this.result, this.body);
    this.showElements();
  }

  /** @param {Child} heading @param {Collection["tables"]} tables */
  show(heading, ...tables) {
    this.tables = tables;
    fill(this.body, heading, tables.map(({ node }) => node));
    for (const table of tables) table.read();
  }

  showElements() {
    const [{ key, isWritable }, { name, noun, source, form, removal }] = [this, TYPES[this.type]];
    const isEditable = isWritable && this.type !== "stream";
    /** @param {Row} row */
    const remove = (row) => {
      const last = this.length === 1 && isEditable ? " It is the last one, so the key goes too." : "";
      const effect = `The ${noun} is deleted from the ${name}.${last} This cannot be undone.`;
      this.confirm({ title: `Delete ${wordText(row.words[0], 60)}?`, effect }, removal(key, row, this.length));
    };
    const adder = isWritable && button(`Add ${noun}`, () => this.ask(`Add ${noun}`, "Add", form(key)), ".main");
    const table = elementTable(this.place, source, {
      View: !isEditable && ((row) => showElement(capital(noun), form(key, row))),
      Edit: isEditable && ((row) => this.ask(`Edit ${noun}`, `Save ${noun}`, form(key, row))),
      Delete: isWritable && remove,
    }, adder);
    this.show(null, table);
  }

  showGroups() {
    const { key, isWritable } = this;
    /** @param {Row} row */
    const remove = ({ words: [group, , pending] }) => {
      const effect = `Its consumers and ${counted(pending, "pending entry", "pending entries")} are forgotten.`;
      this.confirm({ title: `Delete group ${wordText(group, 60)}?`, effect }, plainly("XGROUP", "DESTROY", key, group));
    };
    const adder = isWritable && button("Add group", () => this.ask("Add group", "Add", forms.groupForm(key)), ".main");
    const actions = { Details: this.showGroup.bind(this), Delete: isWritable && remove };
    this.show(null, elementTable(this.place, GROUPS, actions, adder));
  }

  /** @param {Row} row */
  showGroup({ words: [group] }) {
    const effect = "The entry counts as processed, and is not delivered to this group again.";
    /** @param {Row} row */
    const acknowledge = ({ words: [id] }) => {
      const words = { title: `Acknowledge ${id}?`, effect, verb: "Yes, acknowledge it" };
      this.confirm(words, plainly("XACK", this.key, group, id));
    };
    const pending = elementTable(this.place, pendingOf(group), { Acknowledge: this.isWritable && acknowledge });
    const heading = el("h3", { tabindex: -1 }, `Group ${wordText(group)}`);
    this.show(heading, elementTable(this.place, consumersOf(group), {}), pending);
    heading.focus();
  }

  expire() {
    const [{ key, expiresMs }, ttl] = [this, forms.ttlInput(this.expiresMs)];
    const change = () => ({
      commands: [ttl.value ? ["EXPIRE", key, ttl.valueAsNumber] : ["PERSIST", key]],
      conditions: [seen("The key's TTL", ["PEXPIRETIME", key], expiresMs)],
    });
    const fields = [field("TTL in seconds", ttl, "The whole key is then deleted. Leave it empty to keep the key.")];
    this.ask(`TTL of ${keyText(this.place.path)}`, "Save TTL", { fields, change });
  }

  /** Deletes the collection after a confirmation. If it has changed meanwhile, the user is asked again, and the delete
   * is then unconditional. */
  async remove() {
    const [{ keyspace, path }, { key, version }, { name, length }] = [this.place, this, TYPES[this.type]];
    const [title, change] = [`Delete ${keyText(path)}?`, plainly("DEL", key)];
    const conditions = [seen("Its size", [length, key], this.length)];
    const effect = `The ${name} with its ${this.size()} is deleted from keyspace ${keyspace}. This cannot be undone.`;
    if (!(await confirmChange(keyspace, { title, effect }, change))) return false;
    const isUnchanged = !version || version === this.version;
    if (isUnchanged && (await apply(keyspace, { ...change, conditions }))) return true;
    const again = { title, effect: "Nothing was done: the key has changed meanwhile.", verb: "Delete it all the same" };
    return (await confirmChange(keyspace, again, change)) && apply(keyspace, change);
  }

  /** @param {string} title @param {string} verb @param {forms.Form} form */
  ask(title, verb, form) {
    this.attempt(() => askChange(this.place.keyspace, title, verb, form));
  }

  /** @param {{title: string, effect: string, verb?: string}} words @param {forms.Change} change */
  confirm(words, change) {
    this.attempt(async () => {
      if (!(await confirmChange(this.place.keyspace, words, change))) return false;
      const isDone = await apply(this.place.keyspace, change);
      fill(this.result, !isDone && notice("warn", "Nothing was done: it has changed meanwhile. Look at it again."));
      return true;
    });
  }

  /** @param {() => Promise<boolean>} act Resolves to false if the user has cancelled it. */
  async attempt(act) {
    fill(this.result);
    try {
      if (!(await act())) return;
      await this.written();
      for (const table of this.tables) table.read();
    } catch (error) {
      fill(this.result, refusalNotice(error));
    }
  }
}
