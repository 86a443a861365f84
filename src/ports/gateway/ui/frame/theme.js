// Light and dark. The window gets "theme" at each change, for what is drawn on canvases.

import { withStorage } from "../core/storage.js";
import { byId } from "../parts/dom.js";

export function watchTheme() {
  const theme = /** @type {HTMLSelectElement} */ (byId("theme"));
  const apply = () => {
    document.documentElement.dataset.theme = theme.value;
    dispatchEvent(new Event("theme"));
  };
  theme.value = withStorage((storage) => storage.getItem("theme")) ?? "auto";
  theme.addEventListener("change", () => {
    withStorage((storage) => storage.setItem("theme", theme.value));
    apply();
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", apply);
  apply();
}
