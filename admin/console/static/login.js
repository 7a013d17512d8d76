// The log-in form of a secure cluster. The token is sent once and not kept: the node answers
// with a cookie that scripts cannot read.

import { del, logIn, root } from "./api.js";
import { h, render } from "./dom.js";
import { field, icon } from "./parts.js";

/** showLogin draws the form, and loads the console when the node has accepted a token. */
export function showLogin(error) {
  const submit = async (e) => {
    e.preventDefault();
    const token = e.target.elements.token.value.trim();
    if (!/^[!-~]+$/.test(token)) return showLogin("A token is one word that begins with rct_.");
    try {
      await logIn(token);
      location.reload();
    } catch (refusal) {
      showLogin(`Not logged in: ${refusal.message}.`);
    }
  };
  document.title = "Log in · Ringcore";
  render(document.getElementById("app"), h("main", { class: "login" },
    h("form", { class: "card stack", onSubmit: submit },
      h("h1", null, h("img", { src: root + "/console/icon.svg", alt: "", width: 28, height: 28 }), "Log in to Ringcore"),
      field("Token", h("input", { name: "token", type: "password", autocomplete: "current-password", required: true, autofocus: true })),
      error && h("p", { class: "notice notice-bad", role: "alert" }, icon("bad"), error),
      h("button", { type: "submit", class: "button primary" }, "Log in"),
      h("p", { class: "muted small" }, "An administrator makes a token with ", h("code", null, "ringcore user add"),
        ". A development cluster has one in the file ", h("code", null, "admin.token"), "."))));
}

/** account shows who is logged in; nothing where nobody has to. */
export function account(app) {
  const s = app.session;
  const logOut = async () => {
    if (await app.act(null, () => del("/v1/session"))) location.reload();
  };
  return s && s.user !== "anonymous" && h("div", { class: "account" },
    h("span", { title: s.user }, s.user, " ", h("small", { class: "muted" }, s.role)),
    !s.external && h("button", { type: "button", class: "button quiet", onClick: logOut }, "Log out"));
}
