// A tree of prefixes, built in bounded memory from keys that come in any order. Pure: no page, no requests.
//
// Every prefix counts its keys and bytes. When the tree is too large, each keeps only its first children by name and
// its largest ones. A child that comes back after that has lost its earlier keys, and is marked.

/** @typedef {import("./listing.js").Listed} Listed */
/** @typedef {"name" | "size" | "largest"} Order */
/** A line of the list. `from` bytes of its name are its parent's. With `rest` it stands for the keys of `entry` that
 * have no line.
 * @typedef {{id: string, entry: Entry, level: number, from: number, isOpen?: boolean, rest?: number}} Row */

const ENTRIES_MAX = 40000;
const CHILDREN_KEPT = 512;
const LARGEST_KEPT = 200;
/** Deeper separators do not split. Pruning leaves at least two children, so this bounds the tree. */
const DEPTH_MAX = 12;

/** A key, or without `listed` a prefix. */
export class Entry {
  /** @param {string} name @param {Listed} [listed] */
  constructor(name, listed) {
    this.name = name;
    this.listed = listed;
    this.keys = 0;
    this.bytes = 0;
    /** Keys whose size is a guess. */
    this.unmeasured = 0;
    /** Whether its counts may lack keys that were scanned. */
    this.isPartial = false;
    /** @type {Map<string, Entry> | undefined} */
    this.children = listed ? undefined : new Map();
    /** From this rank on, children may be missing. */
    this.cut = "";
    this.cachedRank = "";
  }

  /** Sorts by name, and the numbers in a name by their value. Prefixes and keys are in one order. */
  get rank() {
    /** @param {string} digits */
    const withLength = (digits) => `0${String.fromCharCode(digits.length)}${digits}`;
    this.cachedRank = this.cachedRank || this.name.replace(/\d+/g, withLength);
    return this.cachedRank;
  }

  /** @param {Listed} listed */
  count({ bytes, isMeasured }) {
    this.keys += 1;
    this.bytes += bytes;
    this.unmeasured += Number(!isMeasured);
  }

  /** @param {Entry} child */
  isBeforeCut(child) {
    return !this.cut || child.rank < this.cut;
  }
}

/** @param {Entry} one @param {Entry} other */
const byName = (one, other) => (one.rank < other.rank ? -1 : 1);
/** @param {Entry} one @param {Entry} other */
const bySize = (one, other) => other.bytes - one.bytes;
/** @param {Entry} entry */
const childrenOf = (entry) => [...(entry.children?.values() ?? [])];

/** A name up to its last separator.
 * @param {string} name */
const parentOf = (name) => name.slice(0, Math.max(name.lastIndexOf(":"), name.lastIndexOf("/")) + 1);

export class PrefixTree {
  /** @param {string} prefix All keys begin with it. */
  constructor(prefix) {
    this.root = new Entry(parentOf(prefix));
    this.size = 0;
    /** @type {Entry[]} */
    this.largest = [];
  }

  /** @param {Listed[]} page */
  add(page) {
    this.largest = this.largest.concat(page.map((listed) => this.insert(listed))).sort(bySize).slice(0, LARGEST_KEPT);
    if (this.size <= ENTRIES_MAX) return;
    for (let kept = CHILDREN_KEPT; kept && this.size > ENTRIES_MAX / 2; kept >>= 1) this.size = prune(this.root, kept);
  }

  /** @param {Listed} listed */
  insert(listed) {
    const [{ key }, leaf] = [listed, new Entry(listed.key, listed)];
    let parent = this.root;
    parent.count(listed);
    for (let at = parent.name.length, depth = 0; at < key.length && depth < DEPTH_MAX; at++) {
      if (key[at] !== ":" && key[at] !== "/") continue;
      const name = key.slice(0, at + 1);
      parent = parent.children?.get(name) ?? this.attach(parent, new Entry(name));
      parent.count(listed);
      depth += 1;
    }
    leaf.count(listed);
    return this.attach(parent, leaf);
  }

  /** @param {Entry} parent @param {Entry} child */
  attach(parent, child) {
    child.isPartial = !child.listed && (parent.isPartial || !parent.isBeforeCut(child));
    parent.children?.set(child.name, child);
    this.size += 1;
    return child;
  }

  /** @param {Order} order @param {(prefix: Entry) => boolean} isOpen @returns {Row[]} */
  rows(order, isOpen) {
    if (order === "largest") {
      return this.largest.map((entry) => ({ id: `key ${entry.name}`, entry, level: 1, from: 0 }));
    }
    /** @type {Row[]} */
    const rows = [];
    /** @param {Entry} parent @param {number} level */
    function list(parent, level) {
      const from = parent.name.length;
      const children = childrenOf(parent).filter((child) => order === "size" || parent.isBeforeCut(child));
      children.sort(byName);
      let rest = parent.keys;
      for (const entry of (order === "size" ? children.sort(bySize) : children).map(shortcut)) {
        const id = `${entry.listed ? "key" : "prefix"} ${entry.name}`;
        const row = { id, entry, level, from, isOpen: entry.listed ? undefined : isOpen(entry) };
        rows.push(row);
        rest -= entry.keys;
        if (row.isOpen) list(entry, level + 1);
      }
      if (rest) rows.push({ id: `rest ${parent.name}`, entry: parent, level, from, rest });
    }
    list(this.root, 1);
    return rows;
  }
}

/** Follows a chain of prefixes with one child each to its end, so that the chain is shown as one line.
 * @param {Entry} entry @returns {Entry} */
function shortcut(entry) {
  return entry.children?.size === 1 && !entry.cut && !entry.isPartial ? shortcut(childrenOf(entry)[0]) : entry;
}

/** Shrinks a subtree: each prefix keeps its first `kept` children by name and its `kept` largest. Returns how many
 * entries are left.
 * @param {Entry} entry @param {number} kept @returns {number} */
function prune(entry, kept) {
  let children = childrenOf(entry);
  if (children.length > 2 * kept) {
    const first = children.filter((child) => entry.isBeforeCut(child)).sort(byName);
    entry.cut = first[kept]?.rank ?? entry.cut;
    children = [...new Set(first.slice(0, kept).concat(children.sort(bySize).slice(0, kept)))];
    entry.children = new Map(children.map((child) => [child.name, child]));
  }
  return children.reduce((size, child) => size + prune(child, kept), 1);
}
