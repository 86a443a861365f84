// Follows one key through /v1/watch, while the tab is visible. `EventSource` cannot send the page's login.

import { send } from "../core/api.js";
import { keyRoute } from "../core/keys.js";

const RETRY_MS = 3000;
/** A browser has six connections to a server for all its windows, and a watch keeps one. So a watch pauses once this
 * many other windows have begun one after it, until its own window has the focus again. */
const WATCHES_MAX = 3;
const WINDOW_ID = Math.random();

/** Returns the function that ends the watch. Each connection begins with the key's present state.
 * @param {Place} place
 * @param {(event: {event: string, version?: string}) => void} changed
 * @param {(isLive: boolean) => void} setLive */
export function watchKey(place, changed, setLive) {
  const [windows, later] = [new BroadcastChannel("watches"), new Set()];
  /** @type {AbortController | null} */
  let connection = null;
  let retry = 0;

  function pause() {
    clearTimeout(retry);
    connection?.abort();
    connection = null;
    setLive(false);
  }

  async function connect() {
    if (document.hidden) return pause();
    if (connection) return;
    const { signal } = (connection = new AbortController());
    later.clear();
    windows.postMessage(WINDOW_ID);
    for await (const event of eventsOf(keyRoute("watch", place), signal)) {
      if (event.event === "synced") setLive(true);
      changed(event);
    }
    if (signal.aborted) return;
    pause();
    retry = setTimeout(connect, RETRY_MS);
  }

  windows.onmessage = ({ data }) => later.add(data).size >= WATCHES_MAX && pause();
  document.addEventListener("visibilitychange", connect);
  addEventListener("focus", connect);
  connect();
  return () => {
    document.removeEventListener("visibilitychange", connect);
    removeEventListener("focus", connect);
    windows.close();
    pause();
  };
}

/** Server-sent events, until the stream ends for any reason.
 * @param {string} url @param {AbortSignal} signal */
async function* eventsOf(url, signal) {
  const response = await send("GET", url, { signal }).catch(() => null);
  if (!response?.ok || !response.body) return;
  const [reader, decoder] = [response.body.getReader(), new TextDecoder()];
  for (let rest = ""; ; ) {
    const chunk = await reader.read().catch(() => null);
    if (!chunk || chunk.done) return;
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    yield* lines.filter((line) => line.startsWith("data: ")).map((line) => JSON.parse(line.slice("data: ".length)));
  }
}
