// The timers, messages and tasks of a service: those that are pending, and those that are parked.

import { post, query } from "../api.js";
import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { count, dateTime, dueTime, listed, plural, time } from "../format.js";
import { keyLabel } from "../kv.js";
import { button, card, empty, link, loaded, nodeLink, notice, table } from "../parts.js";

/** callsSource is the document of the calls in a state, "pending" or "parked". */
export const callsSource = (state, service, key, limit = 50) => ({
  name: state, path: (state === "parked" ? `/v1/parked/${service}` : `/v1/pending/${service}`) + query({ key, limit }),
});

/** runningTry says where a task's try runs, and what it has last reported. label names the try. */
export function runningTry(call, label = "runs") {
  const title = "since " + dateTime(call.running_since);
  const where = call.worker ? h("span", { title }, "worker " + call.worker) : h("a", { href: nodeLink(call.node), title }, call.node);
  return h("small", { class: "running" }, label + " on ", where,
    call.note && [": ", h("b", null, call.note)],
    call.last_beat && h("span", { class: "muted", title: dateTime(call.last_beat) }, ` (last beat at ${time(call.last_beat)})`)); // a listing may be old
}

/** callTable shows a listing. short leaves out the keys; actions makes the buttons of a call. */
export function callTable(label, service, view, { short, actions } = {}) {
  const columns = [{ title: "Call" }, !short && { title: "Key" }, { title: "Time" }, { title: "Last error" }, actions && { title: "" }].filter(Boolean);
  const key = (c) => h(c.encoding ? "span" : "a", { class: "mono", href: !c.encoding && link("service", { name: c.service, key: c.key }) }, keyLabel(c));
  const row = (c) => ({ key: c.id, cells: [
    h("span", { class: "call", title: c.id }, h("code", null, c.service !== service && c.service + ".", c.method, c.args !== undefined && " " + JSON.stringify(c.args).slice(0, 80)),
      h("small", { class: "muted" }, c.kind, c.name && " " + c.name, c.queue && ", queue " + c.queue)),
    !short && key(c),
    h("span", { class: c.node || c.waits_for ? "call" : null },
      dueTime(c.time), c.node && runningTry(c), c.waits_for && h("small", { class: "muted" }, "waits for " + c.waits_for)),
    c.error ? h("span", { class: "call" }, c.error, h("small", { class: "muted" }, "after " + plural(c.tries, "try", "tries"))) : "–", actions?.(c),
  ].filter(Boolean) });
  return [
    !view.complete && notice("warn", "Some partitions did not answer, so calls may be missing."),
    view.total === 0 ? empty("There are none.") : table(label, columns, view.calls.map(row), { cards: true }),
    view.total > view.calls.length && h("p", { class: "muted small" }, `The first ${view.calls.length} of ${count(view.total)}.`),
  ];
}

/** unparkButtons retry or drop calls. suffix ends their texts, and what names the calls in the dialog. */
function unparkButtons(app, service, suffix, what, calls) {
  const run = (done, request) => app.act((a) => `${plural(a.calls, "call")} ${done}.`, request);
  const retry = () => run("retried", () => post(`/v1/parked/${service}/retry`, calls));
  const drop = () => app.confirm({
    title: "Drop " + what, body: h("p", null, "A dropped call never runs. This cannot be undone."),
    actions: [{ text: "Drop", kind: "danger", run: () => run("dropped", () => post(`/v1/parked/${service}/drop`, calls)) }],
  });
  return h("span", { class: "toolbar" }, button("Retry" + suffix, retry, "small"), button(`Drop${suffix}…`, drop, "small danger"));
}

/** unparkActions are those of each parked call, for a user who may use them. */
const unparkActions = (app, service) => (mayUse(app, "admin", service) ? (c) => unparkButtons(app, service, "", "call " + c.id, { ids: [c.id] }) : undefined);

export function parked(app, service) {
  const actions = unparkActions(app, service);
  return card("Parked calls", actions && unparkButtons(app, service, " all", "all parked calls", { all: true }),
    loaded(app, "parked", "The parked calls", (view) => callTable("Parked calls", service, view, { actions })));
}

const anyParked = (app) => app.source.data("activity")?.parked > 0;

/** parkedOfKey is the document and the card of one key's parked calls, for a page that has the service's activity. */
export const parkedOfKey = {
  source: (app, service, key) => anyParked(app) && { ...callsSource("parked", service, key), name: "parked of key", every: 5000 },

  view(app, service) {
    const title = "Parked calls of the key";
    return anyParked(app) && card(title, null,
      loaded(app, "parked of key", "The parked calls", (view) => callTable(title, service, view, { short: true, actions: unparkActions(app, service) })));
  },
};

/** paused says where a service's calls are paused. */
export function paused(pause) {
  const where = pause.since ? "since " + dateTime(pause.since) : `on ${listed(pause.started_paused)}, by start --pause`;
  const old = pause.too_old ? ` They still run on ${listed(pause.too_old)}, whose version is too old to obey.` : "";
  return notice("warn", `Timers, tasks and incoming messages are paused ${where}.${old}`);
}

/** waitingGroups shows the groups of a listing that wait most for a limit. */
function waitingGroups({ groups }) {
  const columns = [{ title: "Task" }, { title: "Group" }, { title: "Limit" }, { title: "Waiting", num: true }, { title: "Running", num: true }, { title: "Paused until" }];
  const row = (g) => ({ cells: [h("code", null, g.task), g.group || "–", g.limit, count(g.waiting), count(g.running), g.paused_until ? dateTime(g.paused_until) : "–"] });
  return groups && table("Groups that wait most", columns, groups.map(row), { cards: true });
}

/** pending lists only on request, since that reads all tasks and messages. */
export function pending(app, service) {
  const shown = app.params.has("pending");
  const admin = mayUse(app, "admin", service);
  const isPaused = app.source.data("activity")?.pause;
  const pause = () => app.confirm({
    title: "Pause " + service, body: h("p", null, "Its timers, tasks and incoming messages wait until you resume it. Callers are served."),
    actions: [{ text: "Pause", kind: "danger", run: () => app.act(() => "Paused.", () => post(`/v1/pending/${service}/pause`, {})) }],
  });
  const resume = () => app.act(() => "Resumed.", () => post(`/v1/pending/${service}/resume`, {}));
  const park = (c) => button("Park", () => app.act(() => "The call is parked.", () => post(`/v1/pending/${service}/park`, { ids: [c.id] })), "small");
  const drop = (c) => button("Drop…", () => app.confirm({
    title: `Drop ${c.name} of ${c.key}`, body: h("p", null, "The item fails, and its batch goes on."),
    actions: [{ text: "Drop", kind: "danger", run: () => app.act(() => "The item is dropped.", () => post(`/v1/pending/${service}/drop`, { ids: [c.id] })) }],
  }), "small danger");
  const withdraw = (c) => (c.kind === "task" && c.name?.startsWith("items[") ? drop(c) : park(c)); // a batch's waiting item cannot be parked
  return card("Pending calls",
    h("span", { class: "toolbar" },
      button(shown ? "Reload" : "List them", () => (shown ? app.source.refresh("pending") : app.go({ pending: 1 })), "small"),
      admin && (isPaused ? button("Resume", resume, "small") : button("Pause…", pause, "small danger"))),
    shown && loaded(app, "pending", "The pending calls", (view) => [waitingGroups(view), ...callTable("Pending calls", service, view, { actions: admin ? withdraw : undefined })]));
}
