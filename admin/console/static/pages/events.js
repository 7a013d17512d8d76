// Events: the log that the cluster keeps of what happened to it.

import { query } from "../api.js";
import { member, members } from "../cluster.js";
import { h } from "../dom.js";
import { ago, dateTime } from "../format.js";
import { progress } from "../health.js";
import { badge, button, empty, filter, loaded, nodeLink } from "../parts.js";

const kinds = ["down", "up", "restart", "leader", "commit", "member", "drain", "slow", "moves", "bucket", "user"];
const pageSize = 100;
const kept = 1000; // by the cluster

export const eventSource = (params) => ({ name: "events", path: "/v1/cluster/events" + query(params), every: 3000 });

export default {
  title: "Events",
  shortcut: "e",
  about: "What happened in the cluster, newest first. Times are in your time zone.",
  needs: ({ params: p }) => [eventSource({ limit: p.has("all") ? kept : pageSize, node: p.get("node"), kind: p.get("kind") })],

  view: (app) => [
    progress(app),
    h("section", { key: "log", class: "card", "aria-label": "Event log" },
      h("div", { class: "filters" }, filter(app, "node", "Node", members(app).map((m) => m.name)), filter(app, "kind", "Kind", kinds)),
      eventList(app, dateTime),
      !app.params.has("all") && app.source.data("events")?.events.length === pageSize && button("Show older events", () => app.go({ all: 1 }), "quiet")),
  ],
};

/** eventList shows the events that the page has asked for. when formats their times. */
export function eventList(app, when = ago) {
  const item = (e) => h("li", { key: e.id },
    h("time", { class: "muted", datetime: e.time, title: `${e.time}, recorded by ${e.by}` }, when(e.time)),
    badge(e.severity === "warning" ? "warn" : e.kind === "up" ? "ok" : "none", e.kind),
    member(app, e.node) && app.page !== "node" ? h("a", { href: nodeLink(e.node) }, e.message) : h("span", null, e.message));
  return loaded(app, "events", "The events", ({ events }) => (events.length === 0 ? empty("No events.") : h("ol", { class: "event-list" }, events.map(item))));
}
