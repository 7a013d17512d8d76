// One run of a workflow, as a timeline of its steps.

import { post } from "../api.js";
import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { clock, dateTime, plural } from "../format.js";
import { badge, button, card, empty, link, loaded, notice, pairs, table } from "../parts.js";
import { callsSource, parkedOfKey, paused } from "./deferred.js";
import { canRetry, retryOne } from "./retry.js";
import { lasted, runState } from "./runs.js";

const maxSteps = 200; // the latest, unless all are asked for
const maxPolled = 10_000; // a listing reads all calls of the service, so beyond this many it is repeated only on request

const serviceOf = (app) => app.params.get("service") ?? "";
const keyOf = (app) => app.params.get("key") ?? "";
const inUndo = (run) => !run.ended && (run.steps?.at(-1)?.undoes || run.reason?.startsWith("Undo function"));

function pathOf(app, verb) {
  const [service, method, key] = [serviceOf(app), "workflow." + verb, keyOf(app)].map(encodeURIComponent);
  return `/v1/services/${service}/${method}/${key}`;
}

/** triesSource is the document of the key's pending calls, while the run has an open task. */
function triesSource(app) {
  const a = app.source.data("activity");
  const run = app.source.data("run");
  if (!a || run?.ended || !run?.steps?.some((s) => s.kind === "task" && !s.ended)) return null;
  const source = callsSource("pending", encodeURIComponent(serviceOf(app)), keyOf(app), 1000);
  return a.timers + a.messages + a.tasks > maxPolled ? { ...source, name: "tries on request" } : { ...source, name: "tries", every: 2000 };
}

export default {
  title: "Run",
  parent: "services",
  heading: (app) => "Run " + keyOf(app),
  about: "The steps of one run of a workflow, as it takes them.",

  tools(app) {
    const run = app.source.data("run");
    return run && mayUse(app, "write", serviceOf(app)) && [
      canRetry(run.state) && retryOne(app, serviceOf(app), keyOf(app)),
      inUndo(run) && steer(app, "Skip an Undo", "It gives up the Undo function that it is in, and runs the others. That compensation is left to you.", "skip-undo", "Skip an Undo of"),
      !run.ended && run.state !== "undoing" && steer(app, "Cancel", "Its present wait fails. Unless the workflow handles that, it undoes its steps and ends."),
      !run.ended && steer(app, "Kill", "It ends at once. No more of its code runs, so nothing is undone."),
      run.ended && steer(app, "Free the key", "The run and its result are removed for good, and the key can start another.", "free", "Remove"),
    ];
  },

  needs(app) {
    const service = encodeURIComponent(serviceOf(app));
    return [
      { name: "run", path: pathOf(app, "status"), every: 1000 },
      { name: "activity", path: `/v1/activity/${service}`, every: 2000 },
      triesSource(app),
      parkedOfKey.source(app, service, keyOf(app)),
    ];
  },

  view: (app) => loaded(app, "run", "The run", (run) => [
    run.reason && notice("bad", `The run is held: ${run.reason}. It goes on under a release that fits it, or by a retry if a step has failed.`),
    app.source.data("activity")?.pause && paused(app.source.data("activity").pause),
    summary(app, run), parkedOfKey.view(app, serviceOf(app)), timeline(app, run),
  ]),
};

function steer(app, label, effect, method = label.toLowerCase(), verb = label) {
  const path = pathOf(app, method);
  const service = link("service", { name: serviceOf(app) });
  const send = async () => {
    await post(path, {});
    if (method === "free") location.assign(service); // this page has nothing left to show
  };
  return button(label + "…", () => app.confirm({
    title: `${verb} the run ${keyOf(app)}`, body: h("p", null, effect),
    actions: [{ text: verb + " the run", kind: "danger", run: () => app.act(null, send) }],
  }), "danger");
}

function summary(app, run) {
  const name = serviceOf(app);
  return card("Summary", h("a", { href: link("service", { name, key: keyOf(app) }) }, "Look at its key"), pairs([
    ["Service", h("a", { href: link("service", { name }) }, name)], ["Workflow", run.workflow], ["State", runState(run)],
    ["Started", dateTime(run.started)], run.ended && ["Ended", dateTime(run.ended)], ["Time", lasted(run.started, run.ended)],
    "args" in run && ["Arguments", h("code", null, JSON.stringify(run.args))],
    "result" in run && ["Result", h("code", null, JSON.stringify(run.result))],
    run.retries > 0 && ["Retries", run.retries], run.skipped_undos && ["Skipped Undo functions", run.skipped_undos.join(", ")],
    run.unread && ["Unread signals", Object.entries(run.unread).map(([signal, count]) => `${signal}: ${count}`).join(", ")],
    run.problem && ["Error", [h("code", null, run.problem.code), " ", run.problem.detail]],
  ]));
}

function timeline(app, run) {
  const steps = run.steps ?? [];
  const first = app.params.has("all") ? 0 : Math.max(0, steps.length - maxSteps);
  const source = triesSource(app);
  const tasks = tasksByStep(app.source.data(source?.name)?.calls ?? []);
  const columns = [{ title: "#", num: true }, { title: "Step" }, { title: "Began" }, { title: "Time", num: true }, { title: "Timeline" }, { title: "Outcome" }];
  const row = (s, i) => {
    const [kind, word] = progress(run, s);
    return { key: String(i), cells: [
      i + 1, stepName(s), h("span", { title: dateTime(s.began) }, clock(s.began)), lasted(s.began, s.ended ?? run.ended),
      bar(s, kind, steps[first].began, run.ended),
      h("span", { class: "call" }, h("span", null, badge(kind, word)), h("small", null, detail(s, tasks.get(i), run.step_results?.[i]))),
    ] };
  };
  return card("Steps",
    h("span", { class: "toolbar" },
      first > 0 && button("Show " + plural(first, "earlier step"), () => app.go({ all: 1 }), "small"),
      source && !source.every && button("Reload tries", () => app.source.refresh(source.name), "small")),
    steps.length === 0 ? empty("It has taken none.") : table("Steps", columns, steps.slice(first).map((s, i) => row(s, first + i)), { cards: true }));
}

/** tasksByStep finds the steps' tasks by their names, which are workflow.RUN.NUMBER. The number's lower 32 bits are the index. */
function tasksByStep(calls) {
  const ofSteps = calls.filter((c) => c.kind === "task" && /^workflow\..*\.\d+$/.test(c.name));
  return new Map(ofSteps.map((c) => [Number(BigInt.asUintN(32, BigInt(c.name.split(".").at(-1)))), c]));
}

/** stepName links a call or a child, whose name is SERVICE/METHOD, to its key. */
function stepName(s) {
  const service = s.name?.split("/")[0];
  const href = s.kind === "child" ? link("run", { service, key: s.key }) : link("service", { name: service, key: s.key });
  return h("span", { class: "tags" }, h("span", { class: "muted" }, s.kind), s.name && h("code", null, s.name), s.key && h("a", { class: "mono", href }, s.key));
}

/** progress is a step's colour and word. */
function progress(run, s) {
  if (s.canceled) return ["none", "canceled"];
  if (s.error) return ["bad", "failed"];
  if (s.ended) return ["ok", "done"];
  if (run.ended) return ["none", "left open"];
  return ["info", s.awaited ? "awaited" : "open"];
}

function batchDetail({ batch: b, ...s }) {
  const outcomes = `${b.succeeded} of ${plural(b.items, "item")} succeeded, ${b.failed} failed`;
  const parts = s.ended ? [outcomes, !s.canceled && s.error] : [
    `${outcomes}, ${b.running} running, ${b.retrying} retrying`,
    b.paused_until && "paused until " + dateTime(b.paused_until), b.last_error && "last error: " + b.last_error,
  ];
  return parts.filter(Boolean).join("; ");
}

function detail(s, task, result) {
  if (s.batch) return batchDetail(s);
  if (s.error) return !s.canceled && s.error;
  if (s.ended) return result !== "null" && result !== "{}" && result;
  if (task?.tries > 0 && task.method === s.name) return `${plural(task.tries, "try", "tries")} failed: ${task.error}`;
  return s.due && "due " + dateTime(s.due);
}

/** bar draws a step on an axis that ends at until, or now. */
function bar(s, kind, from, until) {
  const start = Date.parse(from);
  const length = Math.max(1, (until ? Date.parse(until) : Date.now()) - start);
  const share = (at) => (at ? Math.min(1, (Date.parse(at) - start) / length) : 1);
  const style = { "--from": share(s.began), "--to": share(s.ended) };
  return h("span", { class: "step-bar", "aria-hidden": "true" }, h("span", { class: "step-" + kind, style }));
}
