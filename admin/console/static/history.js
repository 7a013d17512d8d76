// The nodes' last hour, from GET /v1/history: read whole once, then only what is new.

import { get, query } from "./api.js";
import { natural } from "./format.js";

const minute = 60_000;
const hour = 60 * minute;

/** History keeps the samples of each node, also of one that has stopped answering. */
export class History {
  nodes = new Map(); // by name: samples, oldest first, with at in milliseconds
  moved = []; // {at, value}: bytes per second of all transfers, since the page was opened
  step = 10_000;
  #answered = ""; // the nodes in the last answer
  #newest = 0;

  /** source describes the history to a Source. */
  source = { name: "history", path: "/v1/history", every: 5000, read: (path) => this.#read(path) };

  async #read(path) {
    const since = this.#newest ? new Date(this.#newest - minute).toISOString() : "";
    const names = (answer) => answer.nodes.map((n) => n.node).join();
    let doc = await get(path + query({ since }));
    if (since && names(doc) !== this.#answered) doc = await get(path); // a node that is back has older samples too
    this.#answered = names(doc);
    this.step = doc.step_s * 1000;
    for (const { node, samples } of doc.nodes.filter((n) => n.samples.length > 0)) {
      const fresh = samples.map(sample);
      this.#newest = Math.max(this.#newest, fresh.at(-1).at);
      const kept = (this.nodes.get(node) ?? []).filter((s) => s.at < fresh[0].at && s.at >= this.#newest - hour);
      this.nodes.set(node, [...kept, ...fresh]);
    }
    return doc;
  }

  addMoving(value) {
    const at = Date.now();
    this.moved = [...this.moved.filter((p) => p.at >= at - hour), { at, value }];
  }

  /** span is the time axis of all charts: the last minutes or, if 0, all that is known. */
  span(minutes) {
    const to = this.#newest || Date.now();
    const known = to - Math.min(to - minute, ...[...this.nodes.values()].map((list) => list[0].at));
    return { from: to - (minutes * minute || Math.min(known, hour)), to, step: this.step };
  }

  /** points are one figure of one node. */
  points(node, figure) {
    return (this.nodes.get(node) ?? []).map((s) => ({ at: s.at, value: s[figure] })).filter((p) => p.value !== undefined);
  }

  /** series are one figure of every node. */
  series(figure) {
    return [...this.nodes.keys()].sort(natural).map((name) => ({ name, points: this.points(name, figure) }));
  }

  /** total combines one figure over all nodes, which sample at the same times. */
  total(figure, combine = (a, b) => a + b) {
    const totals = new Map();
    for (const p of this.series(figure).flatMap((s) => s.points)) totals.set(p.at, combine(totals.get(p.at) ?? 0, p.value));
    return [...totals].map(([at, value]) => ({ at, value })).sort((a, b) => a.at - b.at);
  }
}

/** sample prepares a sample for charts. Without requests there is no latency, rather than one of 0. */
function sample(s) {
  return { ...s, at: Date.parse(s.at), requests: s.reads_per_s + s.writes_per_s, p50_us: s.p50_us || undefined, p99_us: s.p99_us || undefined };
}
