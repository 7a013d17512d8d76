// What the pages share about workflows. Package workflow gives every such service the methods used here.

import { get, post, query } from "./api.js";
import { mayUse } from "./cluster.js";
import { h } from "./dom.js";
import { count, seconds } from "./format.js";
import { parseLabels } from "./labels.js";
import { badge, link } from "./parts.js";

/** states are those of a run, with their colours. A run that is retrying is also running or undoing. */
export const states = { held: "bad", failed: "bad", retrying: "warn", running: "info", undoing: "warn", completed: "ok", canceled: "none", killed: "none" };

export const hasWorkflows = (api) => api?.methods.some((m) => m.name === "workflow.list" && m.kind === "coverage");

/** pathOf is the address of a method, and of its key if it takes one. */
export function pathOf(name, methodName, key) {
  const [service, method] = [name, methodName].map(encodeURIComponent);
  return `/v1/services/${service}/${method}` + (key === undefined ? "" : "/" + encodeURIComponent(key));
}

/** isOfStep reports whether a pending call is the task of a step. Its name is then workflow.RUN.NUMBER. */
export const isOfStep = (call) => call.kind === "task" && /^workflow\..*\.\d+$/.test(call.name);

/** failingTasks returns a task that is retrying for each key, and whether those are all. */
async function failingTasks(name) {
  const service = encodeURIComponent(name);
  const { calls, total, complete } = await get(`/v1/pending/${service}` + query({ retrying: true, limit: 2000 }));
  return { byKey: new Map(calls.filter(isOfStep).map((c) => [c.key, c])), all: complete && total === calls.length };
}

/** momentOf reads the value of a field for a date and a time, in the browser's time zone. */
function momentOf(text) {
  if (Number.isNaN(Date.parse(text))) throw new Error(`${JSON.stringify(text)} is no time`);
  return new Date(text).toISOString();
}

/** searchOf returns the arguments that release 9 lacks; null if the filter needs none. */
function searchOf({ labels, since, before, parent }) {
  if (!labels && !since && !before && !parent) return null;
  return { labels: parseLabels(labels ?? ""), since: since ? momentOf(since) : undefined, before: before ? momentOf(before) : undefined, parent };
}

/** readRuns returns {counts, workflows, runs, next}. A cluster with an older node has no counts, and lists by key. */
export async function readRuns(service, filter) {
  const { state, workflow, key, after, limit } = filter;
  const search = searchOf(filter);
  const timeout = "25s";
  try {
    const read = (retrying) => post(pathOf(service, "workflow.runs") + query({ timeout }), { state, workflow, key, after, limit, retrying, ...search });
    let page = await read();
    let failing = { byKey: new Map(), all: true };
    if ((page.checked ?? 0) < (page.counts?.all ?? 0)) { // a node of release 6 must be told which runs are retrying
      failing = await failingTasks(service).catch(() => ({ byKey: new Map(), all: false }));
      page = await read(Object.fromEntries([...failing.byKey.keys()].map((k) => [k, true])));
    }
    const runs = (page.runs ?? []).map((run) => ({ task: run.retrying && failing.byKey.get(run.key), ...run }));
    const next = runs.length > limit ? runs[limit - 1]?.position : undefined;
    return { counts: { ...page.counts, moreRetrying: !failing.all }, workflows: Object.keys(page.workflows ?? {}), runs: runs.slice(0, limit), next };
  } catch (error) {
    if (error.code !== "not_supported" || search) throw error;
  }
  const items = limit === 0 ? [] : await post(pathOf(service, "workflow.list") + query({ limit, after, timeout }), { state, workflow });
  return { workflows: [], runs: items.filter((it) => it.key.includes(key ?? "")).map((it) => ({ ...it.value, key: it.key })), next: items.at(-1)?.next };
}

/** servicesSource is the document of the names of the services with workflows. */
export function servicesSource(app) {
  const names = app.source.data("services")?.filter((s) => !s.removed && s.name !== "kv" && !s.missing_on?.includes(app.self)).map((s) => s.name);
  const readable = names?.filter((name) => mayUse(app, "read", name));
  const describe = (service) => get(`/v1/services/${service}`);
  const read = async () => (await Promise.all(readable.map(encodeURIComponent).map(describe))).filter(hasWorkflows).map((api) => api.name);
  return names && { name: "workflow services", path: link("runs", { readable }), every: 60_000, read };
}

/** countsSource is the document of [{service, counts}]. */
export function countsSource(services) {
  const read = () => Promise.all(services.map(async (service) => ({ service, ...await readRuns(service, { limit: 0 }) })));
  return services?.length > 0 && { name: "run counts", path: link("runs", { services }), every: 5000, scans: true, read };
}

/** stateTiles link to the runs in each state. params has the service, and the state that is chosen, if any. */
export function stateTiles(counts, params) {
  const tile = (state, kind) => {
    const n = counts && (counts[state || "all"] ?? 0);
    return h("a", { key: state, class: "tile" + (n > 0 ? " tile-" + kind : ""), href: link("runs", { ...params, state }), "aria-current": params.state === state && "true" },
      h("b", null, count(n), state === "retrying" && counts.moreRetrying && "+"), " ", h("span", null, state || "all"));
  };
  const offered = Object.entries(states).filter(([state]) => counts || state !== "retrying");
  return h("div", { class: "tiles", role: "group", "aria-label": "Runs of " + params.service + " by state" }, tile("", "none"), offered.map(([state, kind]) => tile(state, kind)));
}

export const runState = (run) => h("span", { class: "tags" }, badge(states[run.state] ?? "none", run.state), run.retrying && badge("warn", "retrying"),
  run.overdue && !run.ended && badge("warn", "overdue"), run.exhausted && badge("warn", "out of tries"),
  run.timed_out && badge("warn", "timed out"), run.cancels > 0 && !run.timed_out && run.state !== "canceled" && badge("warn", "cancel requested"));

/** lasted writes the time between two moments, or since the first. */
export const lasted = (from, to) => seconds(Math.max(0, (to ? Date.parse(to) : Date.now()) - Date.parse(from)) / 1000);
