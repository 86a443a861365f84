// The browser's storage for this origin.

/** A browser that blocks site data throws at any use of `localStorage`. Nothing is remembered then.
 * @template T @param {(storage: Storage) => T} use */
export function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}
