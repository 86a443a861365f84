// The cluster's load as series, with one value for each interval. A value is null where nothing is known.

/** @typedef {(number | null)[]} Series */

/** @param {Load} load @param {(point: Point) => Maybe<number>} countOf @returns {Series} */
export const perSecond = ({ points, step_ms: step }, countOf) =>
  points.map(countOf).map((count) => (typeof count === "number" ? (count * 1000) / step : null));

/** @param {Load} load */
export const requests = (load) =>
  perSecond(load, ({ reads, writes = 0 }) => (reads === undefined ? null : reads + writes));

/** @param {Load} load */
export const errors = (load) => perSecond(load, ({ failed }) => failed);

/** The requests that one node has coordinated.
 * @param {Load} load @param {number} id */
export const requestsAt = (load, id) =>
  perSecond(load, ({ nodes, at_ms: end }) => nodes[id] ?? (end > load.since[id] ? 0 : null));

/** The higher p99 of reads and writes, in microseconds.
 * @param {Load} load */
export const p99 = ({ points }) =>
  points.map((point) => Math.max(point.read_p99_us ?? 0, point.write_p99_us ?? 0) || null);

/** @param {Series} series */
export const latest = (series) => series[series.length - 1];

/** @param {Series} series */
export const peak = (series) => Math.max(0, ...series.map(Number));
