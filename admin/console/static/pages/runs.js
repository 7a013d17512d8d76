// The runs of a service's workflows, by state. Package workflow gives every such service the methods used here.

import { post, query } from "../api.js";
import { mayUse } from "../cluster.js";
import { h } from "../dom.js";
import { dateTime, seconds } from "../format.js";
import { keyLabel } from "../kv.js";
import { badge, button, card, empty, link, loaded, segmented, table } from "../parts.js";
import { canRetry, retryAll } from "./retry.js";

const states = { running: "info", undoing: "warn", held: "bad", completed: "ok", failed: "bad", canceled: "none", killed: "none" };
const method = "workflow.list";

export const hasWorkflows = (api) => api?.methods.some((m) => m.name === method && m.kind === "coverage");

export const runState = (run) => h("span", { class: "tags" }, badge(states[run.state] ?? "none", run.state), run.overdue && !run.ended && badge("warn", "overdue"),
  run.exhausted && badge("warn", "out of tries"), run.cancels > 0 && run.state !== "canceled" && badge("warn", "cancel requested"));

/** lasted writes the time between two moments, or since the first. */
export const lasted = (from, to) => seconds(Math.max(0, (to ? Date.parse(to) : Date.now()) - Date.parse(from)) / 1000);

/** runsSource is one page of runs. It is not polled: to find those of a rare state, the query reads them all. */
export function runsSource(app, service) {
  const { state, after } = Object.fromEntries(app.params);
  const read = () => post(`/v1/services/${service}/${method}` + query({ limit: 25, after }), { state });
  return { name: "runs", path: link("service", { service, state, after }), read };
}

export function runs(app, service) {
  const options = [["", "all"], ...Object.keys(states).map((s) => [s, s])];
  const columns = [{ title: "Key" }, { title: "Workflow" }, { title: "State" }, { title: "Started" }, { title: "Time", num: true }];
  const row = ({ value: run, ...k }) => ({ key: k.key, cells: [
    h(k.encoding ? "span" : "a", { class: "mono", href: !k.encoding && link("run", { service, key: k.key }) }, keyLabel(k)), run.workflow,
    h("span", { class: "call" }, runState(run), h("small", { class: "muted" }, run.reason)), dateTime(run.started), lasted(run.started, run.ended),
  ] });
  const turn = (text, after) => button(text, () => app.go({ after }), "small");
  return card("Runs",
    h("span", { class: "toolbar run-states" },
      segmented("State", options, app.params.get("state") ?? "", (state) => app.go({ state, after: null })),
      canRetry(app.params.get("state")) && mayUse(app, "write", service) && retryAll(app, service, app.params.get("state")),
      button("Reload", () => app.source.refresh("runs"), "small")),
    loaded(app, "runs", "The runs", (items) => [
      items.length === 0 ? empty("There are none.") : table("Runs", columns, items.map(row), { cards: true }),
      h("div", { class: "toolbar" }, app.params.has("after") && turn("First runs", null), items.at(-1)?.next && turn("Next runs", items.at(-1).next)),
    ]));
}
