// Requests to the server that the page came from, and to no other.

/** An error response, with a message for the user. `status` is 0 if there was no response. */
export class Refusal extends Error {
  constructor(status, text, problem = {}) {
    super(text);
    this.status = status;
    this.problem = problem;
  }
}

const TIMEOUT_MS = 5000;

/** The header of the page's login, and what is called when the server asks for one. */
let login = {};
let askForLogin = () => {};

export function setLogin(authorization) {
  login = { Authorization: authorization };
}

export const hasLogin = () => "Authorization" in login;

export function onLoginNeeded(ask) {
  askForLogin = ask;
}

async function request(method, path, { body, headers = {} } = {}) {
  // The server takes changes from a page only with this header, which no other site's page can send.
  const marked = { ...login, ...headers, "X-GTStore-Page": "1" };
  let response;
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    response = await fetch(path, { method, body, headers: marked, signal, cache: "no-store" });
    return { response, text: await response.text() };
  } catch (error) {
    const isLate = error.name === "TimeoutError";
    throw new Refusal(
      0,
      isLate ? `no answer within ${TIMEOUT_MS / 1000} seconds` : "the server cannot be reached",
    );
  }
}

/** The JSON of a response. Throws a `Refusal` unless the status is 2xx. */
export async function ask(method, path, options) {
  const sentWith = login;
  const { response, text } = await request(method, path, options);
  let answer = {};
  try {
    answer = JSON.parse(text || "{}");
  } catch {
    answer = { detail: text };
  }
  if (response.ok || response.status === 300) return answer;
  if ((response.status === 401 || answer.code === "tls_needed") && sentWith === login) {
    // Each further poll with an ended password would cost the server a slow check.
    if (hasLogin()) login = {};
    askForLogin(answer);
  }
  throw new Refusal(response.status, answer.detail || response.statusText, answer);
}

export const get = (path, options) => ask("GET", path, options);

/** The raw status, body and reason of any response, for the console. */
export async function raw(method, path) {
  const { response, text } = await request(method, path);
  const reason = response.headers.get("X-GTStore-Reason");
  return { status: response.status, ok: response.ok, text, reason };
}
