// Runs: those of one service's workflows, counted by state, and the service's schedules.

import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { ago, count, dateTime, dueTime, plural } from "../format.js";
import { labelLinks } from "../labels.js";
import { button, card, empty, field, link, loaded, notice, table } from "../parts.js";
import { lasted, readRuns, runState, servicesSource, stateTiles } from "../workflows.js";
import { paused } from "./deferred.js";
import { schedules, schedulesSource, scheduleWarnings } from "./schedules.js";
import { confirmMany, outcomes, steerOne, verbs } from "./steer.js";

const pageSize = 25;

const serviceOf = (app) => app.params.get("service") ?? app.source.data("workflow services")?.[0];

function filterOf(app) {
  const { state = "", workflow, key, labels, parent, since, before } = Object.fromEntries(app.params);
  return { service: serviceOf(app), state, workflow, key, labels, parent, since, before };
}

/** selectionOf is {keys, all, report}. It begins anew with another filter or page, so no hidden run stays selected. */
function selectionOf(app) {
  const of = link("runs", { ...filterOf(app), after: app.params.get("after") });
  if (app.local.runs?.of !== of) app.local.runs = { of, keys: new Set(), all: false, report: null };
  return app.local.runs;
}

export default {
  title: "Runs",
  shortcut: "w",
  heading: (app) => (serviceOf(app) ? "Runs of " + serviceOf(app) : "Runs"),
  about: "The runs of workflows that are kept: first those that need attention, then the newest.",

  left(app) {
    app.local.runs = null;
  },

  tools(app) {
    const all = app.source.data("workflow services") ?? [];
    const onChange = (e) => location.assign(link("runs", { service: e.target.value }));
    return all.length > 1 && field("Service", h("select", { name: "service", value: serviceOf(app), onChange }, all.map((s) => h("option", { key: s, value: s }, s))));
  },

  needs(app) {
    const name = serviceOf(app);
    if (!name) return [servicesSource(app)];
    const service = encodeURIComponent(name);
    const asked = { ...filterOf(app), after: app.params.get("after") ?? undefined, limit: pageSize };
    return [
      servicesSource(app), schedulesSource(name), { name: "activity", path: `/v1/activity/${service}`, every: 5000 },
      { name: "runs", path: link("runs", asked), every: 3000, scans: true, read: () => readRuns(name, asked) },
    ];
  },

  view(app) {
    const service = serviceOf(app);
    if (!service) return loaded(app, "workflow services", "The services", () => card("No workflows", null, empty("No service that you may read has workflows.")));
    const selection = selectionOf(app);
    const pause = app.source.data("activity")?.pause;
    return [
      pause && paused(pause), scheduleWarnings(app),
      h("div", { key: "tiles" }, stateTiles(app.source.data("runs")?.counts, filterOf(app))),
      selection.report && outcomes(service, selection.report, () => change(app, { report: null })),
      h("section", { key: "runs", class: "card", "aria-label": "Runs" }, search(app), loaded(app, "runs", "The runs", (page) => listing(app, service, page))),
      schedules(app, service),
    ];
  },
};

function change(app, to) {
  Object.assign(selectionOf(app), to);
  app.update();
}

function search(app) {
  const filter = filterOf(app);
  const { workflow = "" } = filter;
  const doc = app.source.docs.runs;
  const apply = ({ elements }) => {
    const typed = ["key", "labels", "parent", "since", "before"].map((name) => [name, elements[name].value.trim()]);
    app.go({ ...Object.fromEntries(typed), workflow: elements.workflow.value, after: null });
    app.source.refresh("runs");
  };
  const onSubmit = (e) => {
    e.preventDefault();
    apply(e.target);
  };
  const names = [...new Set(["", workflow, ...doc?.data?.workflows ?? []])].sort();
  const text = (name, placeholder) => h("input", { name, type: "search", value: filter[name] ?? "", placeholder, autocomplete: "off", spellcheck: "false" });
  const moment = (name) => h("input", { name, type: "datetime-local", value: filter[name] ?? "" });
  return h("form", { key: "search", class: "filters run-search", role: "search", onSubmit },
    field("Key", text("key", "a key, or a part of one")),
    field("Labels", text("labels", "customer=acme region=eu")),
    field("Workflow", h("select", { name: "workflow", value: workflow, onChange: (e) => apply(e.target.form) }, names.map((x) => h("option", { key: x, value: x }, x || "all")))),
    field("Parent", text("parent", "its whole key")),
    field("Started since", moment("since")),
    field("Started before", moment("before")),
    h("button", { class: "button" }, "Search"),
    doc?.at && h("span", { class: "filters-count muted" }, "read " + ago(doc.at), " ", button("Reload", () => app.source.refresh("runs"), "small")));
}

function listing(app, service, page) {
  const mayWrite = mayUse(app, "write", service);
  const selection = selectionOf(app);
  const chosen = page.runs.filter((run) => selection.all || selection.keys.has(run.key));
  const choose = (runs) => change(app, { all: false, keys: new Set(runs.map((run) => run.key)) });
  const box = (run) => h("input", { type: "checkbox", "aria-label": "Select " + run.key, checked: chosen.includes(run),
    onChange: (e) => choose(e.target.checked ? [...chosen, run] : chosen.filter((other) => other !== run)) });
  const hasLabels = page.runs.some((run) => run.labels);
  const columns = [{ title: "Key" }, { title: "Workflow" }, ...hasLabels ? [{ title: "Labels" }] : [], { title: "State" }, { title: "Error, or what it waits for" },
    { title: "Started" }, { title: "Time", num: true }, { title: "" }];
  const row = (run) => ({ key: run.key, cells: [
    h("span", { class: "run-key" }, mayWrite && box(run), h("a", { class: "mono", href: link("run", { service, key: run.key }) }, run.key)),
    run.workflow, ...hasLabels ? [labelLinks(service, run.labels) || "–"] : [], runState(run), trouble(run),
    h("time", null, dateTime(run.started)), h("time", null, lasted(run.started, run.ended)), mayWrite && remedy(app, service, run),
  ] });
  const turn = (text, after) => button(text, () => app.go({ after }), "small");
  return [
    !page.counts && notice("info", "A node runs an older release, so the runs are listed by key, without counts, and searched one page at a time."),
    page.counts?.moreRetrying && notice("warn", "More runs may be retrying than are marked here. To wake them all, run ", h("code", null, "ringcore workflow wake " + service)),
    mayWrite && page.runs.length > 0 && selectionBar(app, service, page, chosen, choose),
    page.runs.length === 0 ? empty("There are none.") : table("List of runs", columns, page.runs.map(row), { cards: true }),
    h("div", { class: "toolbar" }, app.params.has("after") && turn("First runs", null), page.next && turn("Next runs", page.next)),
  ];
}

function trouble({ reason, retrying, task, step: s }) {
  const lines = (error, ...note) => h("span", { class: "call" }, error, h("small", { class: "muted" }, note));
  if (reason) return lines(reason);
  if (task) return lines(task.error.slice(0, 300), "task ", task.method, task.tries > 0 && `, ${plural(task.tries, "try", "tries")} failed`, ", next try ", dueTime(task.time));
  if (s?.batch?.retrying > 0) return lines(s.batch.last_error, `each ${s.name}, ${plural(s.batch.retrying, "item")} retrying`);
  if (retrying && s?.batch?.last_error) return lines(s.batch.last_error, `each ${s.name}, retrying now`);
  return s ? lines(null, s.kind, " ", s.name, s.due && "due " + dueTime(s.due)) : "–";
}

function remedy(app, service, run) {
  if (verbs.retry.fits(run)) return steerOne(app, service, "retry", run.key, "small");
  return run.retrying && steerOne(app, service, "wake", run.key, "small");
}

function selectionBar(app, service, page, chosen, choose) {
  const { all } = selectionOf(app);
  const filter = filterOf(app);
  const total = page.counts ? count(page.counts[filter.state || "all"]) + " " : "";
  const wholePage = chosen.length === page.runs.length;
  const done = (report) => change(app, { report, all: false, keys: new Set() });
  const ask = (name) => app.act(null, async () => confirmMany(app, service, name, all ? await readAll(filter) : chosen, done));
  const offered = Object.entries(verbs).filter(([, verb]) => (all && !filter.state) || chosen.some(verb.fits));
  // Without its key, a button could turn into another one under the pointer or the focus.
  const verbButton = ([name, verb]) => ({ ...button(verb.label + " selected…", () => ask(name), verb.kind === "danger" ? "small danger" : "small"), key: name });
  return h("div", { key: "selection", class: "toolbar selection" },
    h("label", { class: "run-key" },
      h("input", { type: "checkbox", name: "page", checked: wholePage, indeterminate: chosen.length > 0 && !wholePage, onChange: (e) => choose(e.target.checked ? page.runs : []) }),
      all ? `All ${total}selected` : chosen.length > 0 ? `${chosen.length} selected` : "Select runs to wake, retry or cancel"),
    wholePage && !all && (page.next || app.params.has("after")) && button(`Select all ${total}that match`, () => change(app, { all: true }), "small quiet"),
    offered.map(verbButton));
}

/** readAll comes before the first change, since a run that changes moves to another page. */
async function readAll(filter) {
  const runs = new Map();
  let after;
  do {
    const page = await readRuns(filter.service, { ...filter, after, limit: 1000 });
    for (const run of page.runs) runs.set(run.key, run);
    after = page.next;
  } while (after);
  return [...runs.values()];
}
