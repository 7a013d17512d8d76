// Overview: the cluster's health, what is going on, and where to look next.

import { bar, sparkline, valueAt } from "../chart.js";
import { crowded, hasKV, replicasEach, worstFirst } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, count, listed, micros, plural, rate } from "../format.js";
import { clusterHealth, progress, role } from "../health.js";
import { card, link, loaded, memberState, nodeTag, notice, swatch, wait } from "../parts.js";
import { highlighted, ringLegend, ringView } from "../ringview.js";
import { countsSource, servicesSource, stateTiles } from "../workflows.js";
import { eventList, eventSource } from "./events.js";

let counted = null; // the number of records, and the time, when the keys were last counted

export default {
  title: "Overview",
  shortcut: "o",
  about: "The cluster as this node sees it.",
  needs: (app) => ["ring", "load", app.source.data("services") && hasKV(app) && "usage", app.history.source, eventSource({ limit: 6 }),
    servicesSource(app), countsSource(app.source.data("workflow services"))],

  tools(app) {
    const s = app.source.data("status");
    const fact = (name, value) => h("div", null, h("dt", null, name), h("dd", null, value));
    return s && h("dl", { class: "facts" }, fact("Cluster", s.cluster_id.slice(0, 12)), fact("Epoch", count(s.epoch)),
      fact("Raft leader", s.members.find((m) => m.leader)?.name ?? "none"));
  },

  view(app) {
    const s = app.source.data("status");
    if (!s) return wait(app, "status", "The cluster's health");
    const services = app.source.data("workflow services");
    return [
      clusterHealth(app, s, services?.length === 0 ? [] : app.source.data("run counts")), role(s), progress(app), figures(app, s), services?.length > 0 && runs(app),
      h("div", { key: "columns", class: "columns" },
        card("Ring", h("a", { href: link("ring") }, "Open the ring"), loaded(app, "ring", "The ring", (ring) => smallRing(app, s, ring))),
        h("div", { class: "stack" }, nodes(app, s), card("Recent events", h("a", { href: link("events") }, "All events"), eventList(app)))),
    ];
  },
};

const runs = (app) => card("Runs", null, loaded(app, "run counts", "The runs", (all) =>
  all.map(({ service, counts }) => [h("h3", null, h("a", { href: link("runs", { service }) }, service)), stateTiles(counts, { service })])));

function figures(app, s) {
  const { history, span } = app;
  const sum = (name) => app.source.data("load")?.nodes.reduce((a, n) => a + n[name], 0);
  const figure = (title, value, note, foot, page) => h("a", { class: "card figure", href: link(page) },
    h("h2", null, title), h("p", { class: "figure-value" }, value), h("p", { class: "muted" }, note), h("div", { class: "figure-foot" }, foot));
  const trend = (title, points, unit, note, page) => figure(title, unit(valueAt(points, span.to, span.step)), note, sparkline(points, span), page);
  return h("section", { key: "figures", class: "figures", "aria-label": "Key figures" },
    figure("Nodes up", `${s.members.filter((m) => m.up).length} of ${s.members.length}`, "seen from " + app.self,
      h("span", { class: "pips" }, s.members.map((m) => swatch(app, m.name, crowded(app) && "var(--neutral)"))), "members"),
    trend("Requests", history.total("requests"), rate, "per second", "traffic"),
    trend("Errors", history.total("errors_per_s"), rate, "per second", "traffic"),
    trend("p99 latency", history.total("p99_us", Math.max), micros, "at the slowest node", "metrics"),
    trend("Queued", history.total("queue"), count, "waiting for a vnode", "vnodes"),
    figure("Stored", bytes(sum("bytes")), "on all live replicas", keys(app, sum("records")), hasKV(app) ? "data" : "services"));
}

/** keys counts each key of the user's buckets once. That reads data, so it is repeated only after a change. */
function keys(app, records) {
  if (records !== undefined) counted ??= { records, at: Date.now() };
  if (counted && Math.abs(records - counted.records) > records / 100 && Date.now() - counted.at > 30_000) {
    counted = null;
    app.source.refresh("usage");
  }
  const usage = app.source.data("usage");
  if (!usage?.buckets.length) return null;
  const bound = !usage.complete ? "at least " : usage.buckets.some((b) => b.estimated) ? "about " : "";
  return bound + plural(usage.buckets.reduce((a, b) => a + b.keys, 0), "key");
}

function smallRing(app, s, ring) {
  const node = highlighted(app);
  const pending = Object.keys(ring.pending ?? {}).length;
  const note = s.live.short > 0 ? `${s.live.short} lack a replica` : pending > 0 ? `${pending} to change` : replicasEach(ring);
  return [
    h("a", { href: link("ring"), class: "ring-link" }, ringView(app, ring, { node, center: [String(ring.partitions), "partitions", note] })),
    ringLegend(app, ring, node),
  ];
}

function nodes(app, s) {
  const load = app.source.data("load");
  const most = Math.max(1, ...s.members.flatMap((m) => [m.slots, m.pending_slots]));
  return card(crowded(app) ? "Nodes, worst five" : "Nodes", h("a", { href: link("members") }, crowded(app) ? `All ${s.members.length} members` : "Members and plan"),
    s.staged.length > 0 && notice("info", `${plural(s.staged.length, "change")} staged: ${listed(s.staged)}. `, h("a", { href: link("members") }, "Review the plan")),
    h("ul", { class: "node-list" }, (crowded(app) ? worstFirst(s).slice(0, 5) : s.members).map((m) => h("li", { key: m.name },
      nodeTag(app, m.name), memberState(m), bar(m.slots / most, "Slots on " + m.name, m.up ? app.color(m.name) : "var(--hatch)"),
      h("span", { class: "muted num" }, m.slots === m.pending_slots ? plural(m.slots, "slot") : `${m.slots} → ${m.pending_slots} slots`),
      h("span", { class: "muted num" }, bytes(load?.nodes.find((x) => x.node === m.name)?.bytes))))));
}
