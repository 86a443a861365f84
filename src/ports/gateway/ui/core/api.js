// Requests to the server that the page came from, and to no other.

import { announceLogout, forgetLogin, login, loginHeader } from "./login.js";

/** @typedef {{body?: BodyInit, headers?: Record<string, string>, signal?: AbortSignal,
 *   timeoutMs?: number}} Options */

const TIMEOUT_MS = 8000;

/** An error with a message for the user. `status` is 0 if there was no response. */
export class Refusal extends Error {
  /** @param {number} status @param {string} text */
  constructor(status, text, code = "") {
    super(text.replace(/\.$/, ""));
    this.status = status;
    this.code = code;
    /** The JSON of the response, if there was one.
     * @type {any} */
    this.problem = null;
  }
}

/** Returns a caught error if it is a `Refusal`. Any other error is a bug, and is rethrown.
 * @param {unknown} error */
export function refusalOf(error) {
  if (error instanceof Refusal) return error;
  throw error;
}

/** @type {(refusal: Refusal) => void} */
let askForLogin = () => {};

/** @param {typeof askForLogin} ask */
export function onLoginNeeded(ask) {
  askForLogin = ask;
}

/** Begins a request.
 * @param {string} method @param {string} path @param {Options} options */
export async function send(method, path, { body, headers, signal }) {
  function attempt() {
    // The server takes changes from a page only with this header, which no other site's page can send.
    const marked = { ...loginHeader(), ...headers, "X-GTStore-Page": "1" };
    return fetch(path, { method, body, headers: marked, signal, cache: "no-store" });
  }
  const [sentWith, response] = [login, await attempt()];
  if (response.headers.get("X-GTStore-Code") !== "login_needed" || sentWith !== login || !login.typed) return response;
  // The server does not know the ticket, and has not run the request. Repeat it with the typed password or token.
  sentWith.usesTyped = true;
  return attempt();
}

/** Any response, with its body.
 * @param {string} method @param {string} path @param {Options} [options] */
export async function exchange(method, path, options) {
  const late = new AbortController();
  const timeoutMs = options?.timeoutMs ?? TIMEOUT_MS;
  const timer = setTimeout(() => late.abort(), timeoutMs);
  try {
    const response = await send(method, path, { ...options, signal: late.signal });
    return { response, text: await response.text() };
  } catch {
    const why = late.signal.aborted ? `no answer within ${timeoutMs / 1000} seconds` : "the server cannot be reached";
    throw new Refusal(0, method === "GET" ? why : `${why}, so the outcome is unknown`);
  } finally {
    clearTimeout(timer);
  }
}

/** The JSON of a response. Throws a `Refusal` unless the status is 2xx.
 * @param {string} method @param {string} path @param {Options} [options] @returns {Promise<any>} */
export async function ask(method, path, options) {
  const sentWith = login;
  const { response, text } = await exchange(method, path, options);
  let answer;
  try {
    answer = JSON.parse(text || "{}");
  } catch {
    throw new Refusal(response.status, `the response with status ${response.status} is not JSON`);
  }
  if (response.ok) return answer;
  const refusal = new Refusal(response.status, answer.detail || response.statusText, answer.code);
  refusal.problem = answer;
  if ((response.status === 401 || answer.code === "tls_needed") && sentWith === login) endLogin(refusal);
  throw refusal;
}

/** @param {Refusal} refusal */
function endLogin(refusal) {
  // Each further poll with an expired password would cost the server a slow check.
  if (login.ticket) forgetLogin();
  askForLogin(refusal);
}

/** Ends the ticket, in all tabs. The reload drops all that the user has seen. */
export async function logOut() {
  const { ticket } = login;
  announceLogout();
  forgetLogin();
  askForLogin(new Refusal(401, "logging out", "logout"));
  // If the server cannot be reached, the ticket is forgotten all the same, and expires there.
  const headers = { Authorization: `Bearer ${ticket}` };
  if (ticket) await exchange("DELETE", "/v1/session", { headers }).catch(refusalOf);
  // The address may name a key, or a view that the next user may not open.
  history.replaceState(null, "", "#/");
  location.reload();
}

/** Shows the form in a cluster that does not ask for a login. */
export const offerLogin = () => askForLogin(new Refusal(401, "not logged in", "login_needed"));

/** @param {string} path @param {Options} [options] */
export const get = (path, options) => ask("GET", path, options);
