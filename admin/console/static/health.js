// The cluster's health with its causes and advice, and the progress of a ring change.

import { root } from "./api.js";
import { bar } from "./chart.js";
import { h } from "./dom.js";
import { bytes, capital, count, percent, plural, seconds } from "./format.js";
import { button, card, icon, link, nodeLink, notice } from "./parts.js";
import { warningItem, warningsOf } from "./warnings.js";

/** warningCount is how many warnings the overview shows. */
const warningCount = (s) => warningsOf(s).length + (s.failing?.length ?? 0) + (s.standby?.advice ? 1 : 0);

/** level is the health in a word, and its colour. */
export function level(app) {
  const s = app.source.data("status");
  if (app.connected === false) return { kind: "none", text: "Not connected" };
  if (!s || app.source.docs.status.error) return { kind: "none", text: "Unknown" };
  if (s.healthy && s.failing) return { kind: "warn", text: "Requests fail" };
  if (s.healthy && s.paused) return { kind: "warn", text: "Calls paused" };
  if (s.healthy && (s.clock?.doubts || otherTime(app, s))) return { kind: "warn", text: "Check the clocks" };
  const warnings = warningCount(s);
  if (s.healthy && warnings) return { kind: "warn", text: plural(warnings, "warning") };
  return { kind: { healthy: "ok", degraded: "warn" }[s.level] ?? "bad", text: capital(s.level) };
}

/** otherTime is a warning if the cluster's time is not the browser's. Nodes whose clocks are all wrong cannot know that. */
function otherTime(app, s) {
  const at = app.source.docs.status.at;
  if (!s.clock || !(Math.abs(Date.parse(s.clock.time) - at) > 60_000)) return null;
  return `The cluster's time is ${new Date(s.clock.time).toISOString()}, and this computer's is ${new Date(at).toISOString()}: set the clocks that are wrong.`;
}

/** hero is the box at the top of a page that says how things are. */
export function hero(kind, sentence, ...more) {
  return h("section", { class: "card hero hero-" + kind, "aria-label": "Health" }, icon(kind === "none" ? "warn" : kind),
    h("div", null, h("p", { class: "hero-sentence", role: "status" }, sentence), more));
}

/** clusterHealth takes the [{service, counts}] of runs, which are missing while they are not known. */
export function clusterHealth(app, s, runs) {
  const { kind } = level(app);
  if (kind === "none") return hero(kind, `The current health is unknown. When ${app.self || "this node"} last answered, the cluster was ${s.level}.`);
  const time = otherTime(app, s);
  const needy = runs?.some((r) => r.counts?.attention > 0);
  return hero(kind === "ok" && needy ? "warn" : kind, s.healthy && !s.failing && (s.clock?.doubts || time) ? "All nodes are healthy, but their time may be wrong." : summary(s, runs), reasons([
    ...(time ? [time] : []),
    ...s.causes.map((c) => [causeText(s, c), " ", causeLink(c)]),
    ...(s.failing ?? []).map((b) => [failure(b), " ", h("a", { href: link("traffic") }, "See the traffic")]),
    ...warningsOf(s).map((w) => warningItem(s, w)),
    ...(s.outgrown ? [[s.outgrown, " ", h("a", { href: link("ring") }, "See the ring")]] : []),
  ]), advice(app, s));
}

function summary(s, runs) {
  if (s.level === "unavailable") return "Unavailable: some data cannot be read or written.";
  if (s.level === "degraded" && s.causes.every((c) => c.kind === "archive")) return "Degraded: all data is served, but a disaster would lose more than it should.";
  if (s.level === "degraded") return `Degraded: ${s.failing ? "some requests fail" : "all data is served"}. Do not stop another node.`;
  if (s.failing) return "All nodes are healthy, but some requests fail.";
  if (s.paused) return "All nodes are healthy, but some timers, messages and tasks are paused.";
  const n = s.members.length, writes = (s.standby?.role ?? "primary") === "primary";
  return `${verdict(s, runs)}. ${n === 1 ? "The node is" : `All ${n} nodes are`} up, and every partition can be read${writes ? " and written" : ""}.`;
}

function verdict(s, runs) {
  const sum = (name) => (runs ?? []).reduce((n, r) => n + (r.counts?.[name] ?? 0), 0);
  if (s.standby?.advice) return "Healthy, but see the advice below";
  if (sum("attention") > 0) return `Healthy, but ${plural(sum("attention"), "run needs", "runs need")} attention`;
  const warnings = warningCount(s);
  if (warnings) return "Healthy, but see the warning" + (warnings > 1 ? "s" : "");
  if (sum("failed") > 0) return `Healthy, but ${plural(sum("failed"), "run has", "runs have")} failed`;
  return runs?.every((r) => r.counts) ? "All is well" : "Healthy";
}

function failure(b) {
  const target = b.other ? "other buckets" : b.bucket ? "bucket " + b.bucket : "service " + b.service;
  return `${percent(b.errors / b.requests)} of the requests to ${target} fail${b.last_error ? ": " + b.last_error : ""}.`;
}

export const reasons = (list) => list.length > 0 && h("ul", { class: "reasons" }, list.map((r) => h("li", null, r)));

/** causeText is a cause as a sentence, with the details that its node has reported. */
export function causeText(s, c) {
  const details = {
    check: s.checks.filter((x) => x.node === c.node && c.about.includes(` ${x.name} `)).map((x) => x.detail),
    vnode: s.slots.filter((x) => x.node === c.node).map((x) => x.reason),
  }[c.kind]?.find(Boolean);
  return (c.node && c.about.startsWith(c.node) ? c.about : capital(c.about)) + (details ? ": " + details : "") + ".";
}

function causeLink(c) {
  if (c.kind === "transfer") return h("a", { href: link("transfers") }, "See the transfers");
  if (c.kind === "restore" || c.kind === "archive") return null;
  if (c.kind === "timers") return h("a", { href: link("services") }, "See the services");
  if (c.node) return h("a", { href: nodeLink(c.node) }, "Open " + c.node);
  if (c.kind === "partition") return h("a", { href: link("ring", { show: c.severity === "unavailable" ? "trouble" : "short" }) }, "Show them on the ring");
  return h("a", { href: link("members") }, "See the members");
}

/** advice says what is blocked and what to do: for one node, or for all. */
export function advice(app, s, node) {
  const disks = s.checks.filter((c) => c.name === "disk").map((c) => ({
    for: c.node, about: "its disk is nearly full", help: "free space on its disk, or enlarge it; or add a node, so that partitions move away from it",
  }));
  const slow = s.members.filter((m) => m.up && m.slow).map((m) => ({ for: m.name, about: `its ${m.slow.cause} is slow`, help: m.slow.help }));
  return [...s.waiting, ...disks, ...slow].filter((w) => !node || w.for === node).map((w) => h("div", { class: "advice" },
    h("p", null, h("b", null, w.for ? `What to do about ${w.for}` : "What to do"), " ", h("span", { class: "muted" }, `(${w.about})`)),
    h("ul", null, w.help.split("; ").filter(Boolean).map((clause) => step(app, clause)))));
}

/** step is one clause of advice. A command is addressed to this cluster, ready to be copied. */
function step(app, clause) {
  const [text, words] = clause.split(/(?<=: )(?=ringcore )/);
  if (!words) return h("li", null, capital(text) + ".");
  const command = words + (words.startsWith("ringcore cluster ") ? " --endpoint " + root : "");
  return h("li", null, capital(text), h("code", { class: "command" }, command),
    navigator.clipboard && button("Copy", () => app.act("Copied.", () => navigator.clipboard.writeText(command)), "small quiet"));
}

/** progress shows the ring change under way, if any, with the node's own figures. */
export function progress(app) {
  const c = app.change, resize = app.source.data("status")?.transfers.resize;
  if (resize) return resizing(resize);
  if (!c) return null;
  const left = c.eta_s && !c.waits_for ? `about ${seconds(c.eta_s)} left` : "time left unknown";
  return card("Ring change", app.page !== "transfers" && h("a", { href: link("transfers") }, "Transfers and limits"),
    h("p", { class: "progress" }, h("b", null, c.percent.toFixed(1) + " %"),
      [`${bytes(c.bytes)} of ${bytes(c.total_bytes)}`, `${count(c.transfers)} of ${count(c.total_transfers)} transfers`, bytes(c.bytes_per_s) + "/s", left]
        .map((text) => h("span", null, text))),
    bar(c.percent / 100, "Progress of the ring change", c.waits_for && "var(--warn)"),
    c.waits_for && notice("warn", `The change waits for ${c.waits_for}.`));
}

/** role shows how far the cluster's archive is behind, or a standby's import. */
export function role({ standby: v }) {
  if (!v) return null;
  const behind = (lag) => (lag < 10 ? lag.toFixed(1) + " s" : seconds(lag));
  const text = {
    primary: () => !v.archive ? null : v.archive.unrestorable ? `The archive cannot be restored: ${v.archive.unrestorable}.` : `The archive is ${behind(v.archive.lag_seconds)} behind: a disaster would lose the writes since.`,
    demoting: () => "The cluster takes no writes, and completes its archive.",
    superseded: () => "The cluster takes no writes: a standby was promoted in its place.",
    standby: () => `The cluster takes no writes. It has imported segment ${count(v.applied.number)}` +
      (v.applied.end ? ", the last of a demoted primary." : v.applied.idle && !v.lag_seconds ? ", and is up to date with its idle primary." :
        `, and is ${behind(v.lag_seconds ?? 0)} behind its primary.`),
    restoring: () => `The cluster serves ${v.services ? "nothing of " + v.services.join(", ") : "nothing"} until all records have arrived.`,
  }[v.role];
  return card(capital(v.role), v.url && h("code", null, v.url), text?.() && h("p", null, text()), v.advice && notice("warn", capital(v.advice) + "."));
}

function resizing(r) {
  return card("Resize", null,
    h("p", { class: "progress" }, h("b", null, r.percent.toFixed(1) + " %"), h("span", null, `from ${r.from} to ${r.to} partitions`), h("span", null, r.phase)),
    bar(r.percent / 100, "Progress of the resize", r.waits && "var(--warn)"),
    r.waits && notice("warn", `The resize waits: ${r.waits.join("; ")}.`),
    r.setback && notice("warn", `The last of ${count(r.tries)} tries to switch was given up: ${r.setback}.`));
}
