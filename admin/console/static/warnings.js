// The warnings of the cluster's status, each as a sentence with links to where one can act on it.
//
// A status words its warnings for terminals, and names keys and workflows only in those texts. So this file reads them
// from there. A text that has none of the forms below is shown as it is, with the link that its kind and subject give.

import { h } from "./dom.js";
import { ago, count, dateTime, plural } from "./format.js";
import { link, nodeLink } from "./parts.js";

const quoted = /"(\\.|[^"\\])*("|$)/g;
const occurrences = / \((\w+): (\d+), last at (\S+)\)$/; // ends a warning that a service has raised
const firstKey = /^service \S+, key ("(?:\\.|[^"\\])*")/;
const stuckRuns = /^service \S+: runs of (.+?) (are held|have failed)(?: \((\d+)\)\. See why|)/;
const heldRun = /: a run of (.+?) is held: (.*)$/;

const maxKey = 200; // bytes; a warning has only the beginning of a longer key

/** warningsOf returns the warnings of a status as [{kind, subject, text, …}], with one for each held workflow. */
export function warningsOf(s) {
  const findings = new Map((s.findings ?? []).map((f) => [f.text, f])); // their texts lack what is quoted
  const all = (s.warnings ?? []).map((text) => parse(text, findings.get(text) ?? findings.get(text.replace(quoted, "…"))));
  const exampleOf = (w) => w.heldCount && all.find((other) => other.reason && other.subject === w.subject && other.workflow === w.workflow);
  const examples = new Set(all.map(exampleOf));
  return all.filter((w) => !examples.has(w)).map((w) => (exampleOf(w) ? merge(w, exampleOf(w)) : w));
}

function parse(text, { kind = "other", subject } = {}) {
  const [, raisedKind, times, last] = text.match(occurrences) ?? [];
  const w = { kind: raisedKind ?? kind, subject: subject ?? text.match(/^service ([^\s,:]+)/)?.[1], times: Number(times), last, key: keyOf(text) };
  w.text = text.replace(occurrences, "").replace(/ \(schedule_failed\)$/, "");
  const stuck = w.kind === "runs" && w.text.match(stuckRuns);
  if (stuck) {
    const state = stuck[2] === "are held" ? "held" : "failed";
    return { ...w, workflow: stuck[1], state, heldCount: state === "held" && Number(stuck[3] ?? 0) };
  }
  const held = w.kind === "run_held" && w.text.match(heldRun);
  return held ? { ...w, workflow: held[1], state: "held", reason: held[2] } : w;
}

function keyOf(text) {
  try {
    const key = JSON.parse(text.match(firstKey)[1]);
    return new TextEncoder().encode(key).length < maxKey ? key : undefined;
  } catch {
    return undefined; // it names none, or one that is no text
  }
}

/** merge joins the count of a workflow's held runs with the warning that says why one of them is held. */
function merge({ subject, workflow, heldCount }, example) {
  const runs = `${plural(heldCount, "run")} of ${workflow} ${heldCount === 1 ? "is held" : "are held. One of them"}`;
  return { ...example, last: undefined, text: `service ${subject}: ${runs}: ${example.reason}` };
}

/** placesOf returns the [[label, address]] that help with a warning. */
function placesOf(s, w) {
  const service = w.subject;
  const run = w.key !== undefined && ["Open the run " + w.key, link("run", { service, key: w.key })];
  if (w.state) return [[`See the ${w.state} runs`, link("runs", { service, state: w.state, workflow: w.workflow })], run].filter(Boolean);
  if (/^(run|batch|schedule)(s?$|_)/.test(w.kind)) return [run || ["See the runs", link("runs", { service })]];
  if (["failing", "queue", "backlog"].includes(w.kind)) return [pendingOf(service)];
  if (w.kind === "no_worker" || w.kind === "hung_on_worker") return [["See the workers", link("service", { name: service })], pendingOf(service)];
  if (w.kind === "resize") return [["See the transfers", link("transfers")]];
  if (w.kind === "archive") return [["See the events", link("events")]];
  if (!w.subject) return [["See the members", link("members")]];
  const ofService = w.text.startsWith("service ") || !s.members.some((m) => m.name === w.subject);
  if (ofService) return [[w.key === undefined ? "Open " + service : "Look at the key", link("service", { name: service, key: w.key })]];
  const taskOf = w.kind === "handler" && w.text.match(/^the task .*?of service (\S+)/)?.[1];
  return [taskOf && pendingOf(taskOf), ["Open " + w.subject, nodeLink(w.subject)]].filter(Boolean);
}

const pendingOf = (name) => ["See the pending calls", link("service", { name, pending: 1 })];

/** warningItem is the content of a warning's entry in a list. */
export function warningItem(s, w) {
  const sentence = w.text.replace(/^service /, "Service ").replace(/^the /, "The ").replace(/\.?$/, ".");
  const details = `${w.kind}, raised ${w.times === 1 ? "once" : count(w.times) + " times"}`;
  return [
    sentence,
    w.last && [" ", h("span", { class: "muted", title: `${details}, last at ${dateTime(w.last)}` }, `Last seen ${ago(w.last)}.`)],
    placesOf(s, w).map(([label, href], i) => [i > 0 ? " · " : " ", h("a", { href }, label)]),
  ];
}
