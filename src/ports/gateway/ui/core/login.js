// The page's login: a ticket of the cluster, stored for this origin alone. A cookie would also go to the other ports of
// the host, and a link from another site could make the browser send it. The password or token is never stored.

import { withStorage } from "./storage.js";

const STORED = "gtstore-ticket";

/**
 * @typedef {object} Login
 * @property {string} ticket
 * @property {{header: string, endsAt: number, idleMs: number, usedAt: number}} [typed] What was typed into this page.
 * It replaces the ticket, within the same times, once a process answers that does not know that: after all servers
 * have restarted, or behind a load balancer until an upgrade from 0.2.0 is finished.
 * @property {boolean} [usesTyped]
 */

/** Each login is a new object.
 * @type {Login} */
export let login = { ticket: withStorage((storage) => storage.getItem(STORED)) ?? "" };

/** @param {{ticket: string, lifetime_ms: number, idle_ms: number}} session @param {string} header */
export function keepLogin({ ticket, lifetime_ms: lifetimeMs, idle_ms: idleMs }, header) {
  login = { ticket, typed: { header, endsAt: Date.now() + lifetimeMs, idleMs, usedAt: Date.now() } };
  withStorage((storage) => storage.setItem(STORED, ticket));
}

/** The login's header for a request that is sent now.
 * @returns {Record<string, string>} */
export function loginHeader() {
  const [{ ticket, typed }, now] = [login, Date.now()];
  if (typed && now < Math.min(typed.endsAt, typed.usedAt + typed.idleMs)) typed.usedAt = now;
  else delete login.typed;
  return ticket ? { Authorization: (login.usesTyped && login.typed?.header) || `Bearer ${ticket}` } : {};
}

/** Another tab may have a newer login, which stays. */
export function forgetLogin() {
  withStorage((storage) => storage.getItem(STORED) === login.ticket && storage.setItem(STORED, ""));
  login = { ticket: "" };
}

/** Tells the other tabs, through `onLogout`. */
export const announceLogout = () => withStorage((storage) => storage.removeItem(STORED));

/** @param {() => void} follow */
export function onLogout(follow) {
  addEventListener("storage", ({ key, newValue }) => (key ?? STORED) === STORED && newValue === null && follow());
}
