// Each sector's owners, load and health, for one keyspace. Pure.

/** @typedef {ReturnType<typeof sectorsOf>[0]} Sector */

/** `reached` counts the owners that are not down; in a partition, on the side that has most of them.
 * @param {Ring} ring @param {Health} health @param {Keyspace} keyspace */
export function sectorsOf(ring, { members, sides }, { name, n }) {
  const running = members.filter(({ state }) => state !== "down").map(({ id }) => id);
  const groups = (sides.length > 1 ? sides.map((side) => side.nodes) : [running]).map((ids) => new Set(ids));
  // A keyspace that is kept together has all its keys on the owners of one sector.
  const home = new Map(Object.entries(ring.homes)).get(name);
  return ring.owners.map((_, id) => {
    const at = home ?? id;
    const owners = ring.owners[at].slice(0, n);
    const reached = Math.max(...groups.map((group) => owners.filter((owner) => group.has(owner)).length));
    /** @type {Level} */
    const level = reached === n ? "good" : reached > n / 2 ? "warn" : "bad";
    const moves = ring.moves.filter(
      ({ from, ranges }) => owners.includes(from) && ranges.some(([first, last]) => first <= at && at <= last),
    );
    return { id, owners, reached, level, moves, load: ring.heat?.[id] ?? 0 };
  });
}

/** The sectors in the order of the picture. Neighbours by number have different owners, and would blur into one colour.
 * @param {Sector[]} sectors */
export function byOwners(sectors) {
  const ranks = sectors.map(({ owners, moves }) =>
    [...owners].sort((one, other) => one - other).concat(moves[0]?.to ?? 0, owners[0]),
  );
  return [...sectors].sort((one, other) => ranks[one.id].map((id, at) => id - ranks[other.id][at]).find(Boolean) ?? 0);
}
