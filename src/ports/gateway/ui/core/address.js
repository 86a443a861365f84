// The fragment of the page's URL, which holds the open view and its state.

import { queryOf } from "./keys.js";

export function address() {
  const [path, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  return { path, query: new URLSearchParams(query.join("?")) };
}

/** Notes a view's state in the URL, without a step in the history. Empty parameters are removed.
 * @param {Record<string, Maybe<string>>} params */
export function remember(params, path = address().path) {
  const query = queryOf({ ...Object.fromEntries(address().query), ...params });
  history.replaceState(null, "", `#/${path}${query && `?${query}`}`);
}
