// The console: which page is shown, what all pages share, and the frame around them.

import { get, root, Source, Stream } from "./api.js";
import { colorsOf, hasKV } from "./cluster.js";
import { h, render } from "./dom.js";
import { confirmDialog } from "./dialog.js";
import { natural } from "./format.js";
import { level } from "./health.js";
import { History } from "./history.js";
import { listenForKeys, showKeys } from "./keyboard.js";
import { account, showLogin } from "./login.js";
import { card, empty, icon, inWords } from "./parts.js";
import { toast, toasts } from "./toast.js";
import buckets from "./pages/buckets.js";
import data from "./pages/data.js";
import events from "./pages/events.js";
import explain from "./pages/explain.js";
import logs from "./pages/logs.js";
import members from "./pages/members.js";
import metrics from "./pages/metrics.js";
import node from "./pages/node.js";
import overview from "./pages/overview.js";
import ring from "./pages/ring.js";
import run from "./pages/run.js";
import runs from "./pages/runs.js";
import service from "./pages/service.js";
import services from "./pages/services.js";
import traffic from "./pages/traffic.js";
import transfers from "./pages/transfers.js";
import vnodes from "./pages/vnodes.js";

// A page is {title, view(app)}, and optionally: about, nav (a shorter title), shortcut, parent (its
// entry in the menu), kv (it needs that service), and the functions heading, needs, tools, count, entered and left.
const menu = [{ overview, runs, services }, { ring, members, transfers, vnodes }, { metrics, traffic, events, logs }, { data, buckets, explain }];
const pages = Object.assign({ node, service, run }, ...menu);

const app = {
  page: "overview",
  params: new URLSearchParams(),
  local: {}, // by page: what it keeps while the console is open
  colors: new Map(), // by node name
  connected: null, // null: not known yet
  change: null, // progress of the ring change under way
  toasts: [],
  dialog: null,
  history: new History(),
  minutes: 0, // span of all charts; 0 to fit the history
  cursor: null, // the time marked in all charts
  source: null,
  session: null, // who is logged in

  update,
  get self() { return app.source.data("status")?.node ?? ""; },
  get span() { return app.history.span(app.minutes); },
  color: (name) => app.colors.get(name) ?? "var(--neutral)",
  /** go changes parameters of the page's address, without a step in the browser's history. */
  go(params) {
    for (const [k, v] of Object.entries(params)) {
      if (v === null || v === undefined || v === "") app.params.delete(k);
      else app.params.set(k, v);
    }
    const q = app.params.toString();
    history.replaceState(null, "", "#/" + app.page + (q && "?" + q));
    needs();
    update();
  },
  /** act does something, tells how it went (of success only with done), and returns whether it did. */
  async act(done, fn) {
    try {
      const answer = await fn();
      if (done) toast(app, "ok", typeof done === "function" ? done(answer) : done);
      return true;
    } catch (error) {
      if (app.dialog) app.dialog.error = inWords(error);
      else toast(app, "bad", inWords(error));
      return false;
    } finally {
      app.source.refresh();
    }
  },
  confirm(dialog) {
    opener ??= document.activeElement;
    app.dialog = dialog;
    update();
  },
};

let drawing = false;
let opener = null; // the element that had the focus before a dialog

/** update draws the page anew, once for all that changed meanwhile. */
function update() {
  if (drawing) return;
  drawing = true;
  requestAnimationFrame(() => {
    drawing = false;
    const focused = document.activeElement;
    render(document.getElementById("app"), frame());
    document.querySelector("dialog:not([open])")?.showModal();
    if (!app.dialog) {
      restoreFocus(opener ?? focused);
      opener = null;
    }
  });
}

/** restoreFocus gives a lost focus back to el or, if el is gone, to the page's title. */
function restoreFocus(el) {
  if (document.activeElement !== document.body || el === document.body) return;
  (el?.isConnected ? el : document.getElementById("title")).focus({ preventScroll: true });
}

/** route reads the address. */
function route(moved) {
  const [path, q] = location.hash.replace(/^#\/?/, "").split("?");
  const before = app.page;
  app.page = Object.hasOwn(pages, path) ? path : "overview";
  app.params = new URLSearchParams(q);
  app.minutes = [5, 15, 60].find((n) => n === Number(app.params.get("span"))) ?? app.minutes;
  if (before !== app.page) {
    pages[before].left?.(app);
    app.dialog = app.cursor = null;
  }
  pages[app.page].entered?.(app);
  requestAnimationFrame(() => requestAnimationFrame(revealMenuEntry));
  needs();
  update();
  if (moved && before !== app.page) {
    requestAnimationFrame(() => {
      window.scrollTo(0, 0);
      document.getElementById("title")?.focus({ preventScroll: true });
    });
  }
}

const revealMenuEntry = () => document.querySelector("nav [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });

function needs() {
  const page = pages[app.page];
  app.source.need(["status", "services", ...(usable(page) ? page.needs?.(app) ?? [] : [])]);
}

const usable = (page) => !page.kv || hasKV(app);

const withoutKV = () => card("No key/value store", null,
  empty("This page is for the service kv, which this cluster does not run.", h("a", { href: "#/services" }, "See its services")));

function frame() {
  const page = pages[app.page];
  const heading = page.heading?.(app) ?? page.title;
  document.title = `${heading} · ${app.self || "node"} · Ringcore`;
  return h("div", { class: "frame" },
    h("a", { class: "skip", href: "#main", onClick: (e) => { e.preventDefault(); document.getElementById("title")?.focus(); } }, "Skip to the page"),
    sidebar(page.parent ?? app.page),
    h("main", { id: "main", class: "page page-" + app.page },
      app.connected === false && h("div", { key: "offline", class: "notice notice-warn", role: "status" }, icon("warn"),
        h("p", null, h("b", null, "Not connected. "), "This node does not answer, so the page is out of date. It keeps trying. ", others())),
      h("div", { class: "page-head" },
        h("div", { class: "spacer" }, h("h1", { id: "title", tabindex: -1 }, heading), h("p", { class: "muted" }, page.about)),
        h("div", { key: app.page, class: "toolbar" }, page.tools?.(app))),
      h("div", { key: app.page, class: "page-body" }, usable(page) ? page.view(app) : withoutKV())),
    toasts(app),
    app.dialog && confirmDialog(app));
}

function sidebar(current) {
  const health = level(app);
  const entry = ([name, p]) => h("li", null, h("a", { href: "#/" + name, "aria-current": name === current && "page" },
    icon(name), h("span", null, p.nav ?? p.title), p.count?.(app) ? h("b", { class: "bubble" }, p.count(app)) : null));
  return h("header", { class: "side" },
    h("a", { class: "brand", href: "#/overview" },
      h("img", { src: root + "/console/icon.svg", alt: "", width: 28, height: 28 }), h("span", null, "Ringcore"), h("small", null, app.self)),
    h("a", { class: "health badge-" + health.kind, href: "#/overview" }, h("span", { class: "dot" }), health.text),
    h("nav", { "aria-label": "Pages" }, menu.map((group) => h("ul", null, Object.entries(group).filter(([, p]) => usable(p)).map(entry)))),
    account(app),
    h("div", { class: "side-foot" }, themeButton(),
      h("button", { type: "button", class: "icon-button wide", title: "Keyboard shortcuts", onClick: () => showKeys(app, pages) }, icon("keyboard"))));
}

/** others are the consoles of the other members, for when this node is gone. */
function others() {
  const up = (app.source.data("status")?.members ?? []).filter((m) => m.name !== app.self && m.up && m.http).slice(0, 5);
  return up.length > 0 && ["Or go on at ", up.map((m, i) => [i > 0 && ", ", h("a", { href: `//${m.http}/${location.hash}` }, m.name)]), "."];
}

const themes = ["auto", "light", "dark"];
const theme = () => document.documentElement.dataset.theme ?? "auto";

function themeButton() {
  return h("button", {
    type: "button", class: "icon-button", title: "Colours: " + theme(), "aria-label": `Colours: ${theme()}. Change.`, onClick: () => {
      const next = themes[(themes.indexOf(theme()) + 1) % themes.length];
      if (next === "auto") delete document.documentElement.dataset.theme;
      else document.documentElement.dataset.theme = next;
      try {
        localStorage.setItem("ringcore-theme", next);
      } catch { /* it lasts as long as the page then */ }
      update();
    },
  }, icon(theme()));
}

function begin() {
  app.source = new Source(update);
  app.source.onDocument = (name, doc) => {
    if (name !== "status") return needs(); // they may depend on any document
    doc.members.sort((a, b) => natural(a.name, b.name));
    app.colors = colorsOf(doc.members);
    app.change = doc.transfers.change;
    app.history.addMoving(doc.moving.bytes_per_s);
    needs();
  };
  new Stream("/v1/events", ["ring", "member", "transfer", "progress"], {
    open: () => {
      app.connected = true;
      app.source.refresh();
      update();
    },
    lost: () => {
      app.connected = false;
      update();
    },
    event: (type, event) => {
      if (type !== "progress") return soon();
      app.change = event;
      update();
    },
  });
  listenForKeys(app, pages);
  window.addEventListener("hashchange", () => route(true));
  matchMedia("(max-width: 860px)").addEventListener("change", revealMenuEntry);
  route(false);
}

let waiting = null;

/** soon reads the documents again when events have settled for a moment: there may be hundreds. */
function soon() {
  waiting ??= setTimeout(() => {
    waiting = null;
    app.source.refresh("status", "ring", "plan", "transfers", "events");
  }, 500);
}

get("/v1/session").then((session) => {
  app.session = session;
  begin();
}, (error) => (error.status === 401 ? showLogin() : begin()));

