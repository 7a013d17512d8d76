// Wakes, retries, cancels or frees one run of a workflow, or many.

import { post, Unreached } from "../api.js";
import { h } from "../dom.js";
import { count, plural } from "../format.js";
import { button, card, link, table } from "../parts.js";
import { pathOf } from "../workflows.js";

const atOnce = 4; // a browser has six connections, and the page needs some
const shownOutcomes = 20;

/** verbs say to which runs each applies, and what its reply means. */
export const verbs = {
  wake: {
    label: "Wake", kind: "primary", fits: (run) => !run.ended, outcome: (reply) => (reply.woken > 0 ? "woken" : "not waiting for a try"),
    effect: "Steps and items that wait for their next try are tried now.",
  },
  retry: {
    label: "Retry", kind: "primary", fits: (run) => run.state === "failed" || run.state === "held", outcome: (reply) => reply.action,
    effect: "A run goes on at the step that failed, under the same ID, and repeats no step that has succeeded. A run that has been undone cannot go on.",
    ofMany: "Business refusals, children, and scheduled runs that a later one has followed are skipped.",
  },
  cancel: {
    label: "Cancel", kind: "danger", fits: (run) => !run.ended && run.state !== "undoing", outcome: () => "asked to cancel",
    effect: "A run's present wait fails. Unless the workflow handles that, the run undoes its steps and ends.",
  },
  free: {
    label: "Free", kind: "danger", fits: (run) => !!run.ended, outcome: () => "removed",
    effect: "A run, its result and the past runs of its key are removed for good, and its key can start another.",
  },
};

async function steer(service, name, key, bulk) {
  const reply = await post(pathOf(service, "workflow." + name, key), name === "retry" ? { bulk } : {});
  return { outcome: verbs[name].outcome(reply), reason: reply?.reason ?? "" };
}

/** steerOne is the button of a verb for one run. Only a wake needs no confirmation. */
export function steerOne(app, service, name, key, size = "") {
  const verb = verbs[name];
  const said = ({ outcome, reason }) => `The run was ${outcome}${reason && ": " + reason}.`;
  const run = () => app.act(said, () => steer(service, name, key, false));
  if (name === "wake") return button(verb.label, run, size);
  return button(verb.label + "…", () => app.confirm({
    title: `${verb.label} the run ${key}`, body: h("p", null, verb.effect), dismiss: "Back", actions: [{ text: verb.label + " the run", kind: verb.kind, run }],
  }), verb.kind === "danger" ? size + " danger" : size);
}

/** confirmMany asks, and then applies a verb to those of the runs that it fits. It passes the outcomes to done. */
export function confirmMany(app, service, name, runs, done) {
  const verb = verbs[name];
  const keys = runs.filter(verb.fits).map((run) => run.key);
  const title = `${verb.label} ${plural(keys.length, "run")}`;
  const body = [
    h("p", null, verb.effect, " ", verb.ofMany),
    keys.length < runs.length && h("p", { class: "muted" }, `This leaves out ${plural(runs.length - keys.length, "selected run")} in other states.`),
  ];
  const progress = (n) => {
    dialog.body = [body, h("p", { role: "status" }, `${count(n)} of ${count(keys.length)} are done. Closing this stops the rest.`)];
    app.update();
    return app.dialog === dialog;
  };
  const run = () => app.act(null, async () => done({ title, groups: await steerMany(service, name, keys, progress) }));
  const dialog = { title, body, dismiss: "Back", actions: keys.length > 0 ? [{ text: title, kind: verb.kind, run }] : [] };
  app.confirm(dialog);
}

/** steerMany returns the keys, grouped by their outcomes. It stops when progress returns false. */
async function steerMany(service, name, keys, progress) {
  const groups = new Map();
  const add = (key, { outcome, reason }) => {
    const id = outcome + " " + reason;
    if (!groups.has(id)) groups.set(id, { outcome, reason, keys: [] });
    groups.get(id).keys.push(key);
  };
  const failure = (key, error) => ({
    outcome: error instanceof Unreached || error.status >= 500 ? "unanswered" : "refused", reason: error.message.replace(`the run ${JSON.stringify(key)}`, "it"),
  });
  const one = async (key) => add(key, await steer(service, name, key, true).catch((error) => failure(key, error)));
  let n = 0;
  for (; n < keys.length && progress(n); n += atOnce) await Promise.all(keys.slice(n, n + atOnce).map(one));
  for (const key of keys.slice(n)) add(key, { outcome: "left out", reason: "the dialog was closed" });
  return [...groups.values()].sort((a, b) => b.keys.length - a.keys.length);
}

/** outcomes shows what confirmMany has done. */
export function outcomes(service, { title, groups }, close) {
  const row = (g) => ({ cells: [`${count(g.keys.length)} ${g.outcome}`,
    h("a", { class: "mono", href: link("run", { service, key: g.keys[0] }) }, g.keys[0]), h("span", { class: "call" }, g.reason || "–")] });
  return card("Done: " + title, button("Close", close, "small"),
    table("Outcomes", [{ title: "Runs" }, { title: "For example" }, { title: "Reason" }], groups.slice(0, shownOutcomes).map(row), { cards: true }),
    groups.length > shownOutcomes && h("p", { class: "muted" }, `There are ${groups.length - shownOutcomes} more reasons.`));
}
