// Keyboard shortcuts.

import { h } from "./dom.js";
import { link, pairs } from "./parts.js";

/** listenForKeys handles the shortcuts that showKeys lists. */
export function listenForKeys(app, pages) {
  let previous = "";
  document.addEventListener("keydown", (e) => {
    if (app.dialog || e.ctrlKey || e.metaKey || e.altKey) return;
    if (e.key === "Escape") {
      app.toasts = [];
      app.update();
    }
    if (e.target.closest?.("input, select, textarea")) return;
    const page = previous === "g" && Object.keys(pages).find((name) => pages[name].shortcut === e.key);
    previous = e.key;
    if (page) location.hash = link(page);
    else if (e.key === "?") showKeys(app, pages);
    else if (e.key === "/") (document.querySelector("main input[type=search]") ?? document.querySelector("main input"))?.focus();
    else return;
    e.preventDefault();
  });
}

export function showKeys(app, pages) {
  const list = [
    ...Object.values(pages).filter((p) => p.shortcut).map((p) => ["g " + p.shortcut, p.title]),
    ["/", "Go to the page's search field"],
    ["← →", "Move along the focused ring or chart"],
    ["Esc", "Close a dialog or the messages"],
    ["?", "Show this list"],
  ];
  app.confirm({ title: "Keyboard shortcuts", body: pairs(list.map(([keys, text]) => [keys.split(" ").map((k) => h("kbd", null, k)), text])) });
}
