// Retries one run of a workflow, or all in a state.

import { post, query } from "../api.js";
import { h } from "../dom.js";
import { button } from "../parts.js";

const atOnce = 4; // a browser has six connections, and the page needs some
const words = { afresh: "started afresh" };

export const canRetry = (state) => state === "failed" || state === "held";

function pathOf(name, verb) {
  const [service, method] = [name, "workflow." + verb].map(encodeURIComponent);
  return `/v1/services/${service}/${method}`;
}

const retry = (service, key, options) => post(`${pathOf(service, "retry")}/${encodeURIComponent(key)}`, options);

/** dialog is a button that asks, and then calls act with whether to start afresh. act returns what has happened. */
function dialog(app, label, title, note, act) {
  const action = (text, kind, afresh) => ({ text, kind, run: () => app.act((said) => said, () => act(afresh)) });
  return button(label, () => app.confirm({
    title,
    body: [
      h("p", null, "A run goes on at the step that failed, under the same ID, and repeats no step that has succeeded. ", note),
      h("p", null, "A run that has been undone cannot go on. If it starts afresh, it takes all steps again, with new IDs, and needs its signals again."),
    ],
    actions: [action("Go on, or else start afresh", "danger", true), action("Go on at the failed step", "primary", false)],
  }));
}

export const retryOne = (app, service, key) => dialog(app, "Retry…", `Retry the run ${key}`, "", async (afresh) => {
  const { action } = await retry(service, key, { afresh });
  return `The run was ${words[action] ?? action}.`;
});

export const retryAll = (app, service, state) => dialog(app, "Retry all…", `Retry all ${state} runs`,
  "Business refusals are skipped, and failed children are left to their parents. Keep this page open until it is done.",
  (afresh) => retryPages(service, state, afresh).finally(() => app.source.refresh("runs")));

async function retryPages(service, state, afresh) {
  const counts = {};
  let firstError;
  const retryListed = async ({ key }) => {
    const { action } = await retry(service, key, { afresh, bulk: true }).catch((error) => {
      firstError ??= error;
      return { action: "not retried" };
    });
    counts[action] = (counts[action] ?? 0) + 1;
  };
  let after;
  do {
    const runs = await post(pathOf(service, "list") + query({ limit: 1000, after, timeout: "25s" }), { state });
    after = runs.at(-1)?.next;
    while (runs.length > 0) await Promise.all(runs.splice(0, atOnce).map(retryListed));
  } while (after);
  const said = "Runs: " + (Object.entries(counts).map(([action, n]) => `${n} ${words[action] ?? action}`).join(", ") || "none") + ".";
  if (!firstError) return said;
  firstError.message = `${said} For example, ${firstError.message}`;
  throw firstError;
}
