// The cluster's time. A TTL that is worked out by a wrong clock in the browser would end a key early.

/** The browser's clock is corrected only if it is further than this from the time of the history's newest metrics,
 * because those are themselves some seconds old. */
const TOLERANCE_MS = 20000;

let offsetMs = 0;

export const clusterNow = () => Date.now() + offsetMs;

/** @param {Steps} newest */
export function setClock(newest) {
  const ms = newest.until_ms - Date.now();
  offsetMs = Math.abs(ms) > TOLERANCE_MS ? ms : 0;
  return newest;
}
