// Pieces that several pages use.

import { h } from "./dom.js";
import { Problem, query, Unreached } from "./api.js";
import { isDown, may } from "./cluster.js";
import { natural } from "./format.js";

const shapes = {
  overview: "M3 10.5 10 4l7 6.5M5 9v7h10V9",
  ring: "M10 3a7 7 0 1 1-7 7M10 7a3 3 0 1 1-3 3M3.4 7.5A7 7 0 0 1 7.5 3.4",
  members: "M4 4h12v4H4zM4 12h12v4H4zM7 6h.01M7 14h.01",
  transfers: "M3 7h12l-3-3M17 13H5l3 3",
  vnodes: "M3 3h5v5H3zM12 3h5v5h-5zM3 12h5v5H3zM12 12h5v5h-5z",
  metrics: "M3 17V3M3 17h14M6 13l3-4 3 2 4-6",
  buckets: "M4 5c0-1.1 2.7-2 6-2s6 .9 6 2-2.7 2-6 2-6-.9-6-2M4 5l1.5 11c.3.8 2.3 1.3 4.5 1.3s4.2-.5 4.5-1.3L16 5",
  explain: "M8.5 3a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11zM12.5 12.5 17 17",
  logs: "M4 5h12M4 9h12M4 13h8M4 17h5",
  events: "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14zM10 6v4l3 2",
  traffic: "M2 10h3.5L8 4l4 12 2.5-6H18",
  data: "M3 4h14v12H3zM3 8h14M3 12h14M8 4v12",
  services: "M10 2.5 17 6v8l-7 3.5L3 14V6zM3 6l7 3.5L17 6M10 9.5v8",
  runs: "M3 5h7M7 10h7M11 15h6M3 3v14",
  keyboard: "M2 5h16v10H2zM5.5 8h.01M8.5 8h.01M11.5 8h.01M14.5 8h.01M6.5 12h7",
  close: "M5 5l10 10M15 5 5 15",
  info: "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14zM10 9.5v4M10 6.5h.01",
  ok: "M4 10.5 8 14.5 16 6",
  warn: "M10 3 18 17H2zM10 8v4M10 14.5h.01",
  bad: "M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15zM7 7l6 6M13 7l-6 6",
  auto: "M10 3a7 7 0 1 0 0 14zM10 3a7 7 0 0 1 0 14",
  light: "M10 6.5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7zM10 1.5V4M10 16v2.5M1.5 10H4M16 10h2.5M4 4l1.7 1.7M14.3 14.3 16 16M16 4l-1.7 1.7M5.7 14.3 4 16",
  dark: "M16.5 12A7 7 0 0 1 8 3.5a7 7 0 1 0 8.5 8.5z",
};

export function icon(name) {
  return h("svg", { class: "icon icon-" + name, viewBox: "0 0 20 20", "aria-hidden": "true" }, h("path", { d: shapes[name] }));
}

/** swatch is a node's colour, hatched while the node is down. */
export function swatch(app, name, color) {
  return h("span", { class: "swatch" + (isDown(app, name) ? " swatch-down" : ""), style: { "--c": color || app.color(name) } });
}

export const nodeLink = (name) => link("node", { name });

/** nodeTag is a node's name and colour. It links to the node's page unless href is null. */
export function nodeTag(app, name, href = nodeLink(name)) {
  if (!name) return h("span", { class: "muted" }, "–");
  const inside = [swatch(app, name), name];
  return href ? h("a", { class: "node-tag", href }, inside) : h("span", { class: "node-tag" }, inside);
}

export function badge(kind, text) {
  return h("span", { class: "badge badge-" + kind }, text);
}

export function memberState(m) {
  if (!m.up) return badge("bad", m.status === "down" ? "marked down" : "unreachable");
  return h("span", { class: "tags" }, m.status === "valid" ? badge("ok", "up") : badge("info", m.status), m.draining && badge("warn", "drained"),
    m.slow && badge("warn", "slow " + m.slow.cause));
}

export const diskBadge = (load) => [null, badge("warn", "low"), badge("bad", "critical")][load.disk_level];

/** card is a titled section. aside stands opposite the title. */
export function card(title, aside, ...body) {
  return h("section", { key: title, class: "card", "aria-label": title }, h("div", { class: "card-head" }, h("h2", null, title), aside), body);
}

export function notice(kind, ...text) {
  return h("div", { class: "notice notice-" + kind }, icon(kind), h("p", null, text));
}

/** pairs lists [name, value] entries, and skips falsy ones. */
export function pairs(list) {
  return h("dl", { class: "pairs" }, list.filter(Boolean).map(([name, value]) => [h("dt", null, name), h("dd", null, value)]));
}

/** failed says what went wrong and what to do, as the API says it. */
export function failed(error, what) {
  const away = error instanceof Unreached;
  return h("div", { class: "notice notice-bad", role: "alert" }, icon(away ? "warn" : "bad"),
    h("div", null, h("p", null, h("b", null, what + ": "), error.message + "."), error.hint && h("p", { class: "muted" }, error.hint)));
}

/** wait stands where a document is still to come: as tall as what comes, so that nothing jumps. */
export function wait(app, name, what) {
  const error = app.source.docs[name]?.error;
  if (error) return failed(error, what + " cannot be shown");
  return h("div", { class: "skeleton", role: "status", "aria-busy": "true", "aria-label": what + " loads" }, h("span"), h("span"), h("span"));
}

/** loaded shows view(document) once the document is there, and says so if it is stale. */
export function loaded(app, name, what, view) {
  const doc = app.source.docs[name];
  if (!doc?.data) return wait(app, name, what);
  return [doc.error && app.connected !== false && failed(doc.error, what + " may be out of date"), view(doc.data)];
}

/** truncated shows view of the first n items, and a button for the rest. */
export function truncated(app, name, list, n, view) {
  const all = app.local[name];
  const toggle = () => {
    app.local[name] = !all;
    app.update();
  };
  return [view(all ? list : list.slice(0, n)), list.length > n && button(all ? "Show fewer" : `Show all ${list.length}`, toggle, "quiet")];
}

export function empty(text, ...more) {
  return h("div", { class: "empty" }, h("p", null, text), more);
}

/**
 * table has columns of {title, num, sort, onSort, wide} and rows of {key, cells}. On a phone
 * wide columns are left out, or, with cards, each row is a card.
 */
export function table(label, columns, rows, { cards } = {}) {
  return h("div", { class: "table-wrap" + (cards ? " table-cards" : ""), tabindex: 0, role: "group", "aria-label": label },
    h("table", null,
      h("thead", null, h("tr", null, columns.map((c) => h("th", { scope: "col", class: classes(c), "aria-sort": c.sort }, c.onSort ? h("button", { class: "sort", type: "button", onClick: c.onSort }, c.title, c.sort && (c.sort === "ascending" ? " ↑" : " ↓")) : c.title || h("span", { class: "unseen" }, "Actions"))))),
      h("tbody", null, rows.map((r) => h("tr", { key: r.key, class: r.class }, r.cells.map((c, i) => h("td", { class: classes(columns[i]), "data-title": columns[i].title }, h("span", null, c))))))));
}

const classes = (column) => [column.num && "num", column.wide && "wide"].filter(Boolean).join(" ") || null;

/** field is a labelled input, select or the like. */
export function field(label, input, help) {
  return h("label", { class: "field" }, h("span", null, label), input, help && h("small", { class: "muted" }, help));
}

export function button(text, onClick, kind = "") {
  return h("button", { type: "button", class: "button " + kind, onClick }, text);
}

/** adminButton is a button that only administrators of the cluster see. */
export const adminButton = (app, ...args) => may(app, "admin") && button(...args);

/** segmented offers one of a few options: [value, text, disabled]. */
export function segmented(label, options, chosen, onChoose) {
  return h("div", { class: "segmented", role: "group", "aria-label": label }, options.map(([value, text, disabled]) =>
    h("button", { type: "button", disabled, "aria-pressed": String(value === chosen), onClick: () => onChoose(value) }, text)));
}

/** filter is a menu that sets a parameter of the page's address. */
export function filter(app, name, label, values) {
  const value = app.params.get(name) ?? "";
  return field(label, h("select", { name, value, onChange: (e) => app.go({ [name]: e.target.value }) },
    [...new Set(["", value, ...values])].sort(natural).map((x) => h("option", { key: x, value: x }, x || "all"))));
}

/** link is the address of a page. */
export const link = (page, params = {}) => "#/" + page + query(params);

/** inWords is an error as one sentence. */
export function inWords(error) {
  return error.message + (error instanceof Problem && error.hint ? ". " + error.hint : "");
}
