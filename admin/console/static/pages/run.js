// One run of a workflow, as a timeline of its steps.

import { post, query } from "../api.js";
import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { clock, dateTime, dueTime, plural } from "../format.js";
import { labelLinks } from "../labels.js";
import { badge, button, card, empty, link, loaded, notice, pairs, table } from "../parts.js";
import { isOfStep, lasted, pathOf, runState } from "../workflows.js";
import { callsSource, parkedOfKey, paused, runningTry } from "./deferred.js";
import { signalForm } from "./signal.js";
import { steerOne, verbs } from "./steer.js";

const maxSteps = 200; // the latest, unless all are asked for
const maxItems = 5; // of the running items of a batch: those that were due first

const serviceOf = (app) => app.params.get("service") ?? "";
const keyOf = (app) => app.params.get("key") ?? "";
const executionOf = (app) => app.params.get("execution"); // set on the page of a past run
const isUndoing = (s, i, steps) => s.undoes && (!s.ended || (!s.branch && i === steps.length - 1));
const inUndo = (run) => !run.ended && (run.steps?.some(isUndoing) || /^(in the branch ".*", )?Undo function/.test(run.reason));

const methodPath = (app, verb) => pathOf(serviceOf(app), "workflow." + verb, keyOf(app));
const isRetrying = (s) => !s.ended && (s.next_try || s.batch?.retrying > 0 || s.batch?.paused_until);

/** triesSource is the document of the key's pending calls, while the run has an open task or batch. */
function triesSource(app) {
  const run = app.source.data("run");
  if (run?.ended || !run?.steps?.some((s) => (s.kind === "task" || s.batch) && !s.ended)) return null;
  return { ...callsSource("pending", encodeURIComponent(serviceOf(app)), keyOf(app), 1000), name: "tries", every: 2000, scans: true };
}

/** argumentsSource is the document of the tasks' arguments, by step. A node of release 8 has none. */
function argumentsSource(app) {
  const hasTasks = app.source.data("run")?.steps?.some((s) => s.kind === "task");
  const isOffered = app.source.data("api")?.methods.some((m) => m.name === "workflow.arguments");
  return hasTasks && isOffered && { name: "arguments", path: methodPath(app, "arguments"), every: 3000, scans: true };
}

/** runSource is the document of the key's present run, or of the one that the page names. */
function runSource(app) {
  const execution = executionOf(app);
  const path = execution ? methodPath(app, "status.only") + query({ args: JSON.stringify({ execution }) }) : methodPath(app, "status");
  return { name: "run", path, every: 1000 };
}

/** pastSource is the document of the runs that others have replaced. A node of release 9 has none. */
function pastSource(app) {
  const isOffered = app.source.data("api")?.methods.some((m) => m.name === "workflow.past");
  return isOffered && { name: "past", path: methodPath(app, "past"), every: 3000 };
}

/** maySteer is false on the page of a named run, since the buttons act on whichever run the key has. */
const maySteer = (app) => !executionOf(app) && mayUse(app, "write", serviceOf(app));

/** stepIndex is the lower 32 bits of the number in a task's name. */
const stepIndex = (call) => Number(BigInt.asUintN(32, BigInt(call.name.split(".").at(-1))));

/** stepsOf adds what the pending calls say of open steps: their failed tries, those that run, and the limits that they wait for. */
function stepsOf(app, run) {
  const calls = (triesSource(app) && app.source.data("tries")?.calls) ?? [];
  const byStep = new Map();
  for (const call of calls.map(splitItem).filter(isOfStep)) {
    if (!byStep.has(stepIndex(call))) byStep.set(stepIndex(call), []);
    byStep.get(stepIndex(call)).push(call);
  }
  return (run.steps ?? []).map((step, i) => (step.ended ? step : withCalls(step, byStep.get(i) ?? [])));
}

/** splitItem takes the number of a batch's item off the name of its call, which leaves the name of its step. */
function splitItem(call) {
  const [, name, item] = call.name?.match(/^(.*)\/(\d+)$/) ?? [];
  return name ? { ...call, name, item } : call;
}

function withCalls(step, calls) {
  const running = calls.filter((c) => c.node);
  const s = { ...step, running, waits_for: calls.find((c) => c.waits_for)?.waits_for };
  const failed = calls.find((c) => c.error && c.item === undefined && c.method === step.name);
  return failed ? { ...s, tries: failed.tries, last_error: failed.error, next_try: !failed.node && failed.time } : s;
}

export default {
  title: "Run",
  parent: "runs",
  heading: (app) => "Run " + keyOf(app),
  about: "The steps of one run of a workflow, as it takes them.",

  tools(app) {
    const run = app.source.data("run");
    return run && maySteer(app) && [
      !run.ended && stepsOf(app, run).some((s) => isRetrying(s) || s.waits_for) && steerOne(app, serviceOf(app), "wake", keyOf(app)),
      verbs.retry.fits(run) && steerOne(app, serviceOf(app), "retry", keyOf(app)),
      inUndo(run) && steer(app, "Skip an Undo", "It gives up the Undo function that it is in, and runs the others. That compensation is left to you.", "skip-undo", "Skip an Undo of"),
      verbs.cancel.fits(run) && steerOne(app, serviceOf(app), "cancel", keyOf(app)),
      !run.ended && steer(app, "Kill", "It ends at once. No more of its code runs, so nothing is undone."),
      run.ended && steer(app, "Free the key", "The run, its result and the key's past runs are removed for good, and the key can start another.", "free", "Remove"),
    ];
  },

  needs(app) {
    const service = encodeURIComponent(serviceOf(app));
    return [
      runSource(app),
      pastSource(app),
      { name: "activity", path: `/v1/activity/${service}`, every: 2000 },
      triesSource(app),
      argumentsSource(app),
      { name: "api", path: `/v1/services/${service}` },
      parkedOfKey.source(app, service, keyOf(app)),
    ];
  },

  view: (app) => [loaded(app, "run", "The run", (run) => [
    run.replaced && notice("info", "Another run has replaced this one, so its arguments and steps are gone. ",
      h("a", { href: link("run", { service: serviceOf(app), key: keyOf(app) }) }, "Open the key's present run")),
    run.state === "failed" && notice("bad", "The run has failed: ", run.problem?.detail),
    run.state === "held" && notice("bad", `The run is held: ${run.reason}. It goes on under a release that fits it, or by a retry if a step has failed.`),
    run.timed_out && run.state !== "held" && run.reason && notice("warn", `The run has ${run.reason}`),
    !run.ended && retryingNotice(stepsOf(app, run).find(isRetrying)),
    app.source.data("activity")?.pause && paused(app.source.data("activity").pause),
    h("div", { key: "top", class: "run-top" },
      summary(app, run), !run.ended && maySteer(app) && signalForm(app, serviceOf(app), keyOf(app), run)),
    parkedOfKey.view(app, serviceOf(app)), !run.replaced && timeline(app, run), earlierErrors(run),
  ]), pastRuns(app)],
};

const retryingNotice = (s) => s && notice("warn", "The step ", h("code", null, s.name), " has failed, and is tried again by itself: ", (s.batch ?? s).last_error);

/** json indents a value that is too long for a line. */
function json(value) {
  const line = JSON.stringify(value);
  return line.length <= 60 ? h("code", null, line) : h("pre", { tabindex: 0 }, JSON.stringify(value, null, 2));
}

function steer(app, label, effect, method = label.toLowerCase(), verb = label) {
  const path = methodPath(app, method);
  const runs = link("runs", { service: serviceOf(app) });
  const send = async () => {
    await post(path, {});
    if (method === "free") location.assign(runs); // this page has nothing left to show
  };
  return button(label + "…", () => app.confirm({
    title: `${verb} the run ${keyOf(app)}`, body: h("p", null, effect),
    actions: [{ text: verb + " the run", kind: "danger", run: () => app.act(null, send) }],
  }), "danger");
}

function summary(app, run) {
  const name = serviceOf(app);
  return card("Summary", h("a", { href: link("service", { name, key: keyOf(app) }) }, "Look at its key"), pairs([
    ["Service", h("a", { href: link("runs", { service: name }) }, name)],
    ["Workflow", h("a", { href: link("runs", { service: name, workflow: run.workflow }) }, run.workflow)],
    run.execution && ["Execution", h("code", null, run.execution)],
    run.parents && ["Parent", h("span", { class: "tags" }, run.parents.map((p) => h("a", { class: "mono", href: link("run", p) }, p.key)))],
    run.labels && ["Labels", labelLinks(name, run.labels)],
    ["State", runState({ ...run, retrying: !run.ended && stepsOf(app, run).some(isRetrying) })],
    ["Started", dueTime(run.started)], run.ended && ["Ended", dueTime(run.ended)], ["Time", lasted(run.started, run.ended)],
    run.deadline && ["Deadline", dueTime(run.deadline)],
    "args" in run && ["Arguments", json(run.args)],
    "result" in run && ["Result", json(run.result)],
    run.retries > 0 && ["Retries", run.retries], run.skipped_undos && ["Skipped Undo functions", run.skipped_undos.join(", ")],
    run.unread && ["Unread signals", Object.entries(run.unread).map(([signal, count]) => `${signal}: ${count}`).join(", ")],
    run.problem && ["Error", [h("code", null, run.problem.code), " ", run.problem.detail]],
  ]));
}

function timeline(app, run) {
  const steps = stepsOf(app, run);
  const first = app.params.has("all") ? 0 : Math.max(0, steps.length - maxSteps);
  const columns = [{ title: "#", num: true }, { title: "Step" }, { title: "Began" }, { title: "Time", num: true }, { title: "Tries", num: true }, { title: "Timeline" }, { title: "Outcome" }];
  const row = ({ i, depth }) => {
    const s = steps[i];
    const [kind, word] = progress(run, s);
    return { key: String(i), cells: [
      i + 1, h("span", { class: depth > 0 ? "call in-branch" : "call", style: { "--depth": depth } }, stepName(s), stepArguments(app, i)),
      h("span", { title: dateTime(s.began) }, clock(s.began)), lasted(s.began, s.ended ?? run.ended),
      s.tries ?? "–", bar(s, kind, steps[first].began, run.ended),
      h("span", { class: "call" }, h("span", null, badge(kind, word)), h("small", null, detail(s, run.step_results?.[i])), runningTries(s), failedTries(s)),
    ] };
  };
  return card("Steps", first > 0 && button("Show " + plural(first, "earlier step"), () => app.go({ all: 1 }), "small"),
    steps.length === 0 ? empty("It has taken none.") : table("Steps", columns, byBranch(steps, first).map(row), { cards: true }));
}

/** byBranch orders the steps from first on, and their branches, so that a branch's steps follow the one that begins it. */
function byBranch(steps, first) {
  const of = Array.from({ length: steps.length + 1 }, () => []); // by the number of the step that began the branch
  steps.forEach((s, i) => of[s.branch ?? 0].push(i));
  const visit = (branch, depth) => of[branch].flatMap((i) => {
    const inner = visit(i + 1, depth + 1);
    return i >= first || inner.length > 0 ? [{ i, depth }, ...inner] : [];
  });
  return visit(0, 0);
}

function pastRuns(app) {
  const runs = (pastSource(app) && app.source.data("past")) || [];
  const columns = [{ title: "Execution" }, { title: "State" }, { title: "Started" }, { title: "Time", num: true }, { title: "Error" }];
  const row = (run) => ({ key: run.execution, cells: [
    h("a", { class: "mono", href: link("run", { service: serviceOf(app), key: keyOf(app), execution: run.execution }) }, run.execution),
    runState(run), dueTime(run.started), lasted(run.started, run.ended),
    run.problem ? h("span", { class: "call" }, h("code", null, run.problem.code), run.problem.detail) : "–",
  ] });
  return runs.length > 0 && card("Past runs", null, table("Past runs", columns, runs.map(row), { cards: true }));
}

function earlierErrors(run) {
  const row = (e) => ({ cells: [h("time", null, dateTime(e.at)), e.step ? [e.step + " ", h("code", null, e.name)] : "the run", h("span", { class: "call" }, e.error)] });
  return run.earlier_errors && card("Errors before a retry", null,
    table("Earlier errors", [{ title: "Time" }, { title: "Step" }, { title: "Error" }], run.earlier_errors.map(row), { cards: true }));
}

/** stepName links a call or a child, whose name is SERVICE/METHOD, to its key. */
function stepName(s) {
  const service = s.name?.split("/")[0];
  const href = s.kind === "child" ? link("run", { service, key: s.key }) : link("service", { name: service, key: s.key });
  return h("span", { class: "tags" }, h("span", { class: "muted" }, s.undoes ? s.kind + " (undo)" : s.kind), s.name && h("code", null, s.name), s.key && h("a", { class: "mono", href }, s.key));
}

function stepArguments(app, i) {
  const args = argumentsSource(app) && app.source.data("arguments")?.[i];
  return args && args !== "null" && args !== "{}" && h("small", null, "arguments: ", args);
}

/** progress is a step's colour and word. */
function progress(run, s) {
  if (s.canceled) return ["none", "canceled"];
  if (s.error) return ["bad", "failed"];
  if (s.ended) return ["ok", "done"];
  if (run.ended) return ["none", "left open"];
  if (isRetrying(s)) return ["warn", "retrying"];
  if (s.running?.length > 0) return ["info", "running"];
  return ["info", s.awaited ? "awaited" : "open"];
}

function batchDetail({ batch: b, ...s }) {
  const outcomes = `${b.succeeded} of ${plural(b.items, "item")} succeeded, ${b.failed} failed`;
  const parts = s.ended ? [outcomes, !s.canceled && s.error] : [
    `${outcomes}, ${b.running} running, ${b.retrying} retrying`, s.waits_for && "items wait for " + s.waits_for,
    b.paused_until && "paused until " + dueTime(b.paused_until), b.last_error && "last error: " + b.last_error,
  ];
  return parts.filter(Boolean).join("; ");
}

function detail(s, result) {
  if (s.batch) return batchDetail(s);
  if (s.error) return !s.canceled && s.error;
  if (s.ended) return result !== "null" && result !== "{}" && result;
  if (s.waits_for) return "waits for " + s.waits_for;
  if (s.next_try) return "next try " + dueTime(s.next_try);
  return s.due && "due " + dueTime(s.due);
}

const runningTries = (s) => s.running?.slice(0, maxItems).map((c) => runningTry(c, c.item === undefined ? "runs" : `items[${c.item}] runs`));

/** failedTries also tells of those before a success. */
function failedTries(s) {
  const label = s.ended ? "an earlier try" : s.tries > 0 ? plural(s.tries, "try", "tries") + " failed" : "put off";
  return s.last_error && s.last_error !== s.error && h("small", { class: "tries" }, label, ": ", s.last_error);
}

/** bar draws a step on an axis that ends at until, or now. */
function bar(s, kind, from, until) {
  const start = Date.parse(from);
  const length = Math.max(1, (until ? Date.parse(until) : Date.now()) - start);
  const share = (at) => (at ? Math.min(1, (Date.parse(at) - start) / length) : 1);
  const style = { "--from": share(s.began), "--to": share(s.ended) };
  return h("span", { class: "step-bar", "aria-hidden": "true" }, h("span", { class: "step-" + kind, style }));
}
