// Polls each subject while it has a follower, and notices when the server stops answering.

import { get, refusalOf } from "./api.js";
import { login } from "./login.js";
import { SUBJECTS } from "./subjects.js";

/** @typedef {(trouble: string) => void} Follower Gets the error of a failed poll, or "". */
/** @typedef {{followers: Set<Follower>, timer?: number, isAsking?: boolean, isOutdated?: boolean}} Poll */

const RETRY_MS = 5000;

/** The last response for each subject.
 * @type {Partial<Subjects>} */
export const known = {};
/** When the server last answered, and when it stopped answering (0 while it answers). Each change sends the event
 * "contact" to the window. */
export const contact = { heardAt: 0, lostAt: 0 };

/** @type {Map<keyof Subjects, Poll>} */
const polls = new Map();
let isSuspended = false;
/** Whether the first poll of "about" has ended. The others wait for it: without a login, each is an audited refusal. */
let hasStarted = false;

/** Follows a subject until the returned function is called.
 * @param {keyof Subjects} name @param {Follower} follower */
export function follow(name, follower) {
  const poll = polls.get(name) ?? { followers: new Set() };
  polls.set(name, poll);
  poll.followers.add(follower);
  if (poll.followers.size === 1) refresh(name);
  return () => poll.followers.delete(follower);
}

/** Polls a subject now, as after a change.
 * @param {keyof Subjects} name */
export function refresh(name) {
  const [poll, { hiddenMs }] = [polls.get(name), SUBJECTS[name]];
  if (!poll?.followers.size || isSuspended || (document.hidden && !hiddenMs)) return;
  if (!hasStarted && name !== "about") return;
  // A response in flight may be from before the change.
  poll.isOutdated = poll.isAsking;
  if (poll.isAsking) return;
  clearTimeout(poll.timer);
  poll.isAsking = true;
  fetchSubject(name).then((trouble) => finish(name, poll, trouble));
}

/** @param {keyof Subjects} name @param {Poll} poll @param {string} trouble */
function finish(name, poll, trouble) {
  const { everyMs, hiddenMs } = SUBJECTS[name];
  poll.isAsking = false;
  const waitMs = document.hidden ? hiddenMs : Math.min(everyMs, trouble ? RETRY_MS : Infinity);
  poll.timer = setTimeout(refresh, poll.isOutdated ? 0 : waitMs, name);
  if (!hasStarted) {
    hasStarted = true;
    for (const other of polls.keys()) if (other !== name) refresh(other);
  }
  for (const follower of poll.followers) follower(contact.lostAt ? "" : trouble);
}

/** Returns the error, or "".
 * @param {keyof Subjects} name */
async function fetchSubject(name) {
  const { path, merge } = SUBJECTS[name];
  const [askedAt, askedBy] = [Date.now(), login];
  try {
    const news = await get(path);
    // Another user may have logged in meanwhile.
    if (askedBy === login) Object.assign(known, { [name]: merge ? merge(news, known[name]) : news });
    heard();
    return "";
  } catch (error) {
    const { status, message } = refusalOf(error);
    // Any answer, a refusal included, is a sign of life.
    if (status) heard();
    else missed(askedAt);
    return message;
  }
}

function refreshAll() {
  for (const name of polls.keys()) refresh(name);
}

/** Stops polling, while a login is needed. */
export function suspend() {
  isSuspended = true;
}

/** Starts afresh, since the next user may be allowed to see less. */
export function resume() {
  for (const name of polls.keys()) delete known[name];
  isSuspended = false;
  refreshAll();
}

function heard() {
  contact.heardAt = Date.now();
  if (!contact.lostAt) return;
  contact.lostAt = 0;
  dispatchEvent(new Event("contact"));
  refreshAll();
}

/** The server still counts as reachable if another request has succeeded meanwhile.
 * @param {number} askedAt */
function missed(askedAt) {
  if (contact.lostAt || contact.heardAt > askedAt) return;
  contact.lostAt = Date.now();
  dispatchEvent(new Event("contact"));
}

document.addEventListener("visibilitychange", refreshAll);
