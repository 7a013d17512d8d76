// One service: its methods and their figures, its runs, all about one key, and a form to call a method.

import { root, send } from "../api.js";
import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { count, listed, micros, plural, rate, seconds } from "../format.js";
import { segment } from "../kv.js";
import { badge, card, empty, failed, field, link, loaded, notice, table, truncated } from "../parts.js";
import { show, utf8 } from "../value.js";
import { countsSource, hasWorkflows, stateTiles } from "../workflows.js";
import { callsSource, callTable, parked, parkedOfKey, paused, pending } from "./deferred.js";
import { schedules, schedulesSource, scheduleWarnings } from "./schedules.js";
import { stored, storedSource } from "./stored.js";
import { workers } from "./workers.js";

const maxShown = 32_000; // bytes of a reply

const name = (app) => app.params.get("name") ?? "";
const keyed = (m) => m.kind === "command" || m.kind === "query";
const id = (m) => m.kind + " " + m.name;

/** call runs a method and returns its reply as indented text. */
async function call(service, m, key, args) {
  const method = segment(utf8(m.name));
  const path = `/v1/services/${service}/${method}` + (keyed(m) ? "/" + segment(utf8(key)) : "");
  const res = await (m.kind === "query" ? send("GET", path + (args ? "?args=" + encodeURIComponent(args) : "")) : send("POST", path, { body: args }));
  const data = new Uint8Array(await res.arrayBuffer());
  return show(data.subarray(0, maxShown), "json") + (data.length > maxShown ? "\n…" : "");
}

const outcome = (promise) => promise.then((reply) => ({ reply }), (error) => ({ error }));

export default {
  title: "Service",
  parent: "services",
  heading: (app) => "Service " + name(app),
  about: "Rates and latencies are those of clients' calls in the last minute.",

  tools(app) {
    const service = encodeURIComponent(name(app));
    return h("a", { href: root + `/v1/services/${service}/openapi.json` }, "OpenAPI");
  },

  needs(app) {
    const service = encodeURIComponent(name(app));
    const key = app.params.get("key");
    const queries = app.source.data("api")?.methods.filter((m) => m.kind === "query" && JSON.stringify(m.args) === "{}" && m.name !== "workflow.watch");
    const read = () => Promise.all(queries.map(async (m) => ({ name: m.name, ...await outcome(call(service, m, key)) })));
    return [
      { name: "api", path: `/v1/services/${service}` },
      { name: "activity", path: `/v1/activity/${service}`, every: 2000 },
      app.source.data("activity")?.parked > 0 && { ...callsSource("parked", service), every: 5000 },
      app.params.has("pending") && callsSource("pending", service),
      hasWorkflows(app.source.data("api")) && app.source.data("api").name === name(app) && countsSource([name(app)]),
      hasWorkflows(app.source.data("api")) && app.source.data("api").name === name(app) && schedulesSource(name(app)),
      key && storedSource(app, service),
      key && parkedOfKey.source(app, service, key),
      key && queries && { name: "key", path: link("service", { service, key, queries: queries.map(id) }), every: 3000, read },
      key && { ...callsSource("pending", service, key), name: "calls of key" },
    ];
  },

  view: (app) => loaded(app, "api", "The service", (api) => [
    loaded(app, "activity", "Its activity", (a) => [
      a.silent.length > 0 && notice("warn", `No figures from ${listed(a.silent)}.`), a.pause && paused(a.pause),
      hasWorkflows(api) && runs(app, api.name), figures(a), a.parked > 0 && parked(app, api.name), workers(app, a),
    ]),
    h("div", { key: "forms", class: "halves" }, lookUp(app, api), caller(app, api)),
    app.params.get("key") && [parkedOfKey.view(app, api.name), stored(app)],
    hasWorkflows(api) && schedules(app, api.name),
    app.source.data("activity") && methods(app, api, app.source.data("activity")),
    pending(app, api.name),
  ]),
};

function runs(app, service) {
  return card("Runs", h("a", { href: link("runs", { service }) }, "Open the runs"), scheduleWarnings(app), loaded(app, "run counts", "The runs", ([{ counts }]) => [
    counts?.attention > 0 && notice("bad", plural(counts.attention, "run needs", "runs need"), " attention."), stateTiles(counts, { service }),
  ]));
}

/** isBuiltIn reports whether package workflow has added a method, and not the service's author. */
const isBuiltIn = (api, m) => hasWorkflows(api) && (m.name.startsWith("workflow.") || m.name.endsWith(".only"));

const ownFirst = (api) => api.methods.toSorted((a, b) => isBuiltIn(api, a) - isBuiltIn(api, b));

function figures(a) {
  const figure = (title, n, note) => h("div", { class: "card figure" }, h("h2", null, title), h("p", { class: "figure-value" }, count(n)), h("p", { class: "muted" }, note));
  const late = (ms, words, otherwise) => (ms >= 1000 ? badge("warn", `${words} ${seconds(ms / 1000)}`) : otherwise);
  return h("section", { key: "figures", class: "figures figures-service", "aria-label": "Key figures" },
    figure("Timers", a.timers, a.pause ? badge("warn", "paused") : late(a.overdue_ms, "overdue by", "none overdue")),
    figure("Messages", a.messages, late(a.backlog_ms, "the oldest waits", "on their way")),
    figure("Tasks", a.tasks, "running or waiting"),
    figure("Parked", a.parked, a.parked > 0 ? badge("bad", "need you") : "timers, messages or tasks"));
}

function methods(app, api, activity) {
  const columns = [{ title: "Method" }, { title: "Kind" }, ...["Calls/s", "p50", "p99"].map((title) => ({ title, num: true })), { title: "Errors" }];
  const row = (m) => {
    const a = activity.methods.find((x) => id(x) === id(m) && x.per_s > 0);
    const errors = Object.entries(a?.errors ?? {}).map(([code, n]) => badge("warn", `${code} ${count(n)}`));
    return { key: id(m), cells: [
      h("code", null, m.name), h("span", { class: "tags" }, m.kind, m.internal && badge("info", "internal")),
      rate(a?.per_s), micros(a?.p50_us), micros(a?.p99_us), errors.length > 0 ? h("span", { class: "tags" }, errors) : "–",
    ] };
  };
  const own = api.methods.filter((m) => !isBuiltIn(api, m));
  return card("Methods", null, api.methods.length === 0 ? empty("This service lists no methods: it is not written with package typed.")
    : truncated(app, "methods", ownFirst(api), own.length, (list) => table("Methods", columns, list.map(row), { cards: true })));
}

function result({ reply, error }) {
  if (!error) return h("pre", { tabindex: 0 }, reply);
  return failed(error, error.code || "It failed");
}

function lookUp(app, api) {
  const key = app.params.get("key");
  const onSubmit = (e) => {
    e.preventDefault();
    app.go({ key: e.target.elements.key.value, cursor: null });
    app.source.refresh("key", "stored", "calls of key");
  };
  const calls = app.source.data("calls of key");
  const to = (page, text) => h("a", { href: link(page, { service: api.name, key }) }, text);
  return card("Look at a key", key && h("span", { class: "toolbar" }, hasWorkflows(api) && to("run", "See its run"), to("explain", "Explain its replicas")),
    h("form", { key: "form", class: "lookup", onSubmit },
      field("Key", h("input", { name: "key", type: "search", value: key ?? "", autocomplete: "off", spellcheck: "false" })), h("button", { class: "button" }, "Look")),
    !key ? empty("Shows the replies of the queries that take no arguments, and the key's state, maps, and pending and parked calls.") : [
      loaded(app, "key", "The key", (replies) => (replies.length === 0 ? empty("The service has no query without arguments.")
        : replies.map((r) => h("div", { key: r.name, class: "value" }, h("code", null, r.name), result(r))))),
      calls?.total > 0 && [h("h3", null, "Pending calls"), callTable("Pending calls of the key", api.name, calls, { short: true })],
    ]);
}

function caller(app, api) {
  const callable = ownFirst(api).filter((m) => !m.internal && (m.kind !== "command" || mayUse(app, "write", api.name)));
  if (callable.length === 0) return card("Call a method", null, empty("There is none that you may call."));
  const state = (app.local["call " + api.name] ??= {});
  const m = callable.find((x) => id(x) === state.method) ?? callable[0];
  const onSubmit = async (e) => {
    e.preventDefault();
    if (state.busy) return;
    const { target, args } = e.target.elements;
    Object.assign(state, { busy: true, result: null });
    app.update();
    Object.assign(state, { result: await outcome(call(api.name, m, target?.value, args.value)), busy: false });
    app.source.refresh("key", "stored", "run counts", "calls of key", "activity");
    app.update();
  };
  const choose = (e) => {
    Object.assign(state, { method: e.target.value, result: null });
    app.update();
  };
  return card("Call a method", null,
    h("form", { key: "form", class: "stack", onSubmit },
      field("Method", h("select", { name: "method", value: id(m), onChange: choose }, callable.map((x) => h("option", { key: id(x), value: id(x) }, `${x.name} (${x.kind})`)))),
      h("div", { key: "target", hidden: !keyed(m) },
        field("Key", h("input", { name: "target", value: app.params.get("key") ?? "", required: keyed(m), autocomplete: "off", spellcheck: "false" }))),
      field("Arguments", h("textarea", { key: id(m), name: "args", rows: 5, value: JSON.stringify(m.args, null, 2), spellcheck: "false" })),
      h("div", null, h("button", { class: "button primary", "aria-disabled": state.busy && "true" }, "Call"))),
    h("div", { key: "result", class: "value", role: "status" }, state.result && result(state.result)));
}
