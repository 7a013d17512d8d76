// Toasts report the outcome of an action. Errors stay until they are closed.

import { h } from "./dom.js";
import { icon } from "./parts.js";

let serial = 0;

export function toast(app, kind, text) {
  const t = { kind, text, key: serial++ };
  app.toasts = [...app.toasts.slice(-2), t];
  const expire = () => (document.querySelector(".toasts:hover, .toasts:focus-within") ? setTimeout(expire, 2000) : dismiss(app, t));
  if (kind === "ok") setTimeout(expire, 8000);
  app.update();
}

function dismiss(app, t) {
  app.toasts = app.toasts.filter((x) => x !== t);
  app.update();
}

export function toasts(app) {
  return h("div", { class: "toasts", role: "status" }, app.toasts.map((t) => h("div", { key: t.key, class: "toast toast-" + t.kind },
    icon(t.kind), h("p", null, t.text),
    h("button", { type: "button", class: "icon-button", "aria-label": "Close the message", onClick: () => dismiss(app, t) }, icon("close")))));
}
