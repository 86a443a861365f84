// The page's cluster data: polled in one place and passed to every subscriber.
//
// A subject is polled only while it has a subscriber and the page is visible, so a hidden page
// costs the node nothing.

import { get } from "./api.js";

/**
 * Polling intervals in milliseconds. A subject with `merge` fetches only new data and adds it to the old.
 * Events are the cheapest subject, since they come from the server's own memory.
 */
const SUBJECTS = {
  status: { path: "/v1/cluster/status", every: 2000 },
  health: { path: "/v1/cluster/health", every: 5000 },
  ring: { path: "/v1/cluster/ring", every: 5000 },
  nodes: { path: "/v1/cluster/nodes", every: 3000 },
  hints: { path: "/v1/cluster/hints", every: 3000 },
  transfers: { path: "/v1/cluster/transfers", every: 2000 },
  load: { path: "/v1/cluster/load", every: 5000, merge: everyStep },
  events: { path: "/v1/events", every: 2000, merge: newestFirst },
  faults: { path: "/v1/cluster/faults", every: 3000 },
  transactions: { path: "/v1/transactions", every: 2000 },
  about: { path: "/v1/about", every: 30000 },
  keyspaces: { path: "/v1/keyspaces", every: 30000 },
};

const HISTORY_MS = 15 * 60 * 1000;
const EVENTS_MAX = 1000;

const NO_TIMES = { read_p50_us: null, read_p99_us: null, write_p50_us: null, write_p99_us: null };
/** Load points for an idle interval, and for an interval without data. */
const IDLE = { reads: 0, writes: 0, failed: 0, ...NO_TIMES, nodes: {} };
const UNKNOWN = { reads: null, writes: null, failed: null, ...NO_TIMES, nodes: {} };

/** By subject: the last response, the subscribers, and the timer for the next poll. */
const known = new Map(Object.keys(SUBJECTS).map((name) => [name, { value: null, followers: new Set() }]));

const contact = { lostAt: null, heardAt: null, followers: new Set() };

/**
 * Subscribes to a subject until the returned function is called. Cached data is delivered at once. `refused`
 * receives the error of a failed poll, and null on recovery.
 */
export function follow(name, show, refused) {
  const subject = known.get(name);
  const follower = { show, refused };
  subject.followers.add(follower);
  if (subject.value) show(subject.value);
  if (subject.followers.size === 1) refresh(name);
  return () => subject.followers.delete(follower);
}

/** Asks for a subject now, as after a change. */
export function refresh(name) {
  const subject = known.get(name);
  clearTimeout(subject.timer);
  // The views are hidden while the page asks for a login.
  const isHidden = document.hidden || document.getElementById("main").hidden;
  if (subject.isAsking || !subject.followers.size || isHidden) return;
  subject.isAsking = true;
  const askedAt = Date.now();
  question(name, subject)
    .then(
      (value) => {
        subject.value = value;
        heard();
        return ({ show, refused }) => {
          refused(null);
          show(value);
        };
      },
      (refusal) => {
        // Any answer, a refusal included, is a sign of life.
        if (refusal.status) heard();
        else missed(askedAt);
        return ({ refused }) => contact.lostAt || refused(refusal.message);
      },
    )
    .then((tell) => {
      subject.isAsking = false;
      subject.timer = setTimeout(refresh, SUBJECTS[name].every, name);
      subject.followers.forEach(tell);
    });
}

async function question(name, { value: before }) {
  const { path, merge } = SUBJECTS[name];
  return merge ? merge(await get(`${path}?since=${before?.until_ms ?? 0}`), before) : get(path);
}

/**
 * One point per interval of the last 15 minutes; the server omits idle intervals. `since` gives the start
 * of each node's data, since a restart clears its metrics.
 */
function everyStep(news, before) {
  const { until_ms: until, step_ms: step, nodes, started_ms: started } = news;
  const from = (id) => Math.max(started?.[id] ?? 0, before?.since[id] ?? before?.until_ms ?? 0);
  const since = { ...before?.since, ...Object.fromEntries(nodes.map((id) => [id, from(id)])) };
  const start = Math.min(...Object.values(since));
  const told = new Map((before?.points ?? []).concat(news.points).map((point) => [point.at_ms, point]));
  const first = until - HISTORY_MS + step;
  const points = Array.from({ length: HISTORY_MS / step }, (_, at) => {
    const end = first + at * step;
    return told.get(end) ?? { ...(end > start ? IDLE : UNKNOWN), at_ms: end };
  });
  return { ...news, points, since };
}

function newestFirst(news, before) {
  const events = news.events.reverse().concat(before?.events ?? []);
  return { ...news, events: events.slice(0, EVENTS_MAX) };
}

document.addEventListener("visibilitychange", refreshAll);

export function refreshAll() {
  for (const name of known.keys()) refresh(name);
}

/**
 * Reports changes in the server's reachability as `{lostAt, heardAt}`. Some tabs poll nothing themselves,
 * so events are polled on every tab to detect an outage.
 */
export function followContact(show) {
  contact.followers.add(show);
  const nothing = () => {};
  follow("events", nothing, nothing);
}

function heard() {
  const wasLost = contact.lostAt;
  contact.heardAt = Date.now();
  contact.lostAt = null;
  if (!wasLost) return;
  for (const show of contact.followers) show(contact);
  refreshAll();
}

/** A request got no response. The server still counts as reachable if another one succeeded meanwhile. */
function missed(askedAt) {
  if (contact.lostAt || contact.heardAt > askedAt) return;
  contact.lostAt = Date.now();
  for (const show of contact.followers) show(contact);
}
