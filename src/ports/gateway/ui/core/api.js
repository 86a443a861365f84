// Requests to the server that the page came from, and to no other.

/** @typedef {{body?: BodyInit, headers?: Record<string, string>, signal?: AbortSignal}} Options */

const TIMEOUT_MS = 8000;

/** An error with a message for the user. `status` is 0 if there was no response. */
export class Refusal extends Error {
  /** @param {number} status @param {string} text */
  constructor(status, text, code = "") {
    super(text.replace(/\.$/, ""));
    this.status = status;
    this.code = code;
  }
}

/** Narrows what was caught. Anything else is a bug, and is thrown on.
 * @param {unknown} error */
export function refusalOf(error) {
  if (error instanceof Refusal) return error;
  throw error;
}

/** The header of the page's login.
 * @type {Record<string, string>} */
let login = {};
/** @type {(refusal: Refusal) => void} */
let askForLogin = () => {};

/** @param {string} authorization */
export function setLogin(authorization) {
  login = { Authorization: authorization };
}

export const hasLogin = () => "Authorization" in login;

/** @param {typeof askForLogin} ask */
export function onLoginNeeded(ask) {
  askForLogin = ask;
}

/** Begins a request.
 * @param {string} method @param {string} path @param {Options} options */
export function send(method, path, { body, headers, signal }) {
  // The server takes changes from a page only with this header, which no other site's page can send.
  const marked = { ...login, ...headers, "X-GTStore-Page": "1" };
  return fetch(path, { method, body, headers: marked, signal, cache: "no-store" });
}

/** Any response, with its body.
 * @param {string} method @param {string} path @param {Options} [options] */
export async function exchange(method, path, options) {
  const late = new AbortController();
  const timer = setTimeout(() => late.abort(), TIMEOUT_MS);
  try {
    const response = await send(method, path, { ...options, signal: late.signal });
    return { response, text: await response.text() };
  } catch {
    const why = late.signal.aborted ? `no answer within ${TIMEOUT_MS / 1000} seconds` : "the server cannot be reached";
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
  if ((response.status === 401 || answer.code === "tls_needed") && sentWith === login) endLogin(refusal);
  throw refusal;
}

/** @param {Refusal} refusal */
function endLogin(refusal) {
  // Each further poll with an expired password would cost the server a slow check.
  if (hasLogin()) login = {};
  askForLogin(refusal);
}

/** @param {string} path @param {Options} [options] */
export const get = (path, options) => ask("GET", path, options);
