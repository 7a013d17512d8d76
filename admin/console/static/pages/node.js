// One node: its health, disk, charts, vnodes and log. Any member's console can show it.

import { bar, chart, spanPicker } from "../chart.js";
import { may, member } from "../cluster.js";
import { h } from "../dom.js";
import { ago, bytes, count, dateTime, percent, plural } from "../format.js";
import { advice, causeText, hero, level, reasons } from "../health.js";
import { adminButton, card, diskBadge, empty, link, loaded, memberState, nodeTag, pairs, truncated, wait } from "../parts.js";
import { eventList, eventSource } from "./events.js";
import { logLines } from "./logs.js";
import { drain, manage, nodePath } from "./manage.js";
import { figures } from "./metrics.js";
import { requests, trafficSource } from "./traffic.js";
import { vnodeTable } from "./vnodes.js";

const nameOf = (app) => app.params.get("name") ?? app.self;

export default {
  title: "Node",
  parent: "members",
  heading: (app) => "Node " + nameOf(app),

  needs(app) {
    const m = member(app, nameOf(app));
    if (!m) return [];
    const always = [app.history.source, eventSource({ node: m.name, limit: 6 })];
    if (!m.up) return always;
    return [...always, "load", trafficSource(m.name),
      { name: "nodeVnodes", path: "/v1/vnodes?node=" + encodeURIComponent(m.name), every: 3000 },
      may(app, "admin") && { name: "nodeLog", path: nodePath(m) + "/log?limit=200", every: 3000 }];
  },

  tools(app) {
    const m = member(app, nameOf(app));
    return m && [m.up && adminButton(app, m.draining ? "Resume" : "Drain", () => drain(app, m, !m.draining)), adminButton(app, "Manage", () => manage(app, m))];
  },

  view(app) {
    const s = app.source.data("status");
    if (!s) return wait(app, "status", "The node");
    const m = member(app, nameOf(app));
    if (!m) return card("Not a member", null, empty("No member has this name.", h("a", { href: link("members") }, "See the members")));
    return [
      health(app, s, m),
      h("div", { class: "halves" }, details(app, s, m), h("div", { class: "stack" },
        m.up && disk(app, m), card("Events", h("a", { href: link("events", { node: m.name }) }, "All its events"), eventList(app)))),
      (m.up || app.history.nodes.has(m.name)) && charts(app, m),
      m.up ? [loaded(app, "traffic", "Its traffic", (t) => requests(app, t, 5)), vnodes(app, m), log(app)]
        : h("p", { class: "muted" }, `The disk, vnodes and log of ${m.name} can be shown when it is back. To learn why it stopped, read its log on its machine.`),
    ];
  },
};

function health(app, s, m) {
  if (level(app).kind === "none") return hero("none", `The current state of ${m.name} is unknown.`);
  const help = advice(app, s, m.name);
  if (!m.up) {
    const last = app.source.data("events")?.events.find((e) => e.kind === "down" || e.kind === "up");
    return hero("bad", `${m.name} cannot be reached.`, reasons([
      last?.kind === "down" && `It stopped answering on ${dateTime(last.time)} (${ago(last.time)}).`,
      s.level === "unavailable" ? "Some of the cluster's data is unavailable." : "The other replicas serve its data.",
    ].filter(Boolean)), help);
  }
  const causes = s.causes.filter((c) => c.node === m.name).map((c) => causeText(s, c));
  if (m.draining) return hero("warn", `${m.name} is drained: it takes no new clients until it is resumed or restarted.`, reasons(causes), help);
  return causes.length > 0 ? hero("warn", `${m.name} needs attention.`, reasons(causes), help) : hero("ok", `${m.name} is up and serving.`, help);
}

function details(app, s, m) {
  const hints = s.hints.find((x) => x.for === m.name);
  const leads = s.leaders?.find((x) => x.node === m.name);
  return card("Member", h("a", { href: link("ring", { node: m.name }) }, "Show on the ring"), pairs([
    ["Status", h("span", { class: "tags" }, nodeTag(app, m.name, null), memberState(m))],
    ["Slots", count(m.slots) + (m.slots === m.pending_slots ? "" : ` → ${m.pending_slots}`)],
    hints && ["Hints for it", `${plural(hints.records, "record")} on ${plural(hints.holders.length, "node")}`],
    leads && ["Leads", `${plural(leads.partitions, "partition")}: ${count(leads.failed_over)} failed over, ${count(leads.leased)} leased`],
    leads && ["Elections", `${count(leads.elections)} won, ${plural(leads.hand_overs, "hand-over")}`],
    ["Raft", m.leader ? "leader" : m.voter ? "voter" : "non-voter"],
    ["Zone", m.zone || "none"],
    ["Weight", m.weight],
    ["Version", m.version || "–"],
    ["Ringcore release", String(m.release || "–")],
    ["Id", h("code", null, m.id)],
    ["Address", h("code", null, m.addr)],
    ["HTTP", m.http ? h("a", { class: "mono", href: `//${m.http}/` }, m.http) : "off"],
    ["RESP", m.resp ? h("code", null, m.resp) : "off"],
    ["Capabilities", h("code", null, m.capabilities.join(" ") || "–")],
  ]));
}

function disk(app, m) {
  const l = app.source.data("load")?.nodes.find((n) => n.node === m.name);
  if (!l) return card("Disk", null, empty("No figures yet."));
  const used = 1 - l.disk_free / l.disk_total;
  return card("Disk", diskBadge(l), pairs([
    l.disk_total > 0 && ["Used", h("span", { class: "share" },
      bar(used, "Disk space used", [null, "var(--warn)", "var(--bad)"][l.disk_level]), `${percent(used)}, ${bytes(l.disk_free)} free`)],
    ["Data", `${bytes(l.bytes)} in ${plural(l.records, "record")}`],
    ["Commit log", bytes(l.log_bytes)],
    ["Memtables", bytes(l.table_bytes)],
  ]));
}

function charts(app, m) {
  const line = (figure, name = m.name) => ({ name, color: app.color(m.name), points: app.history.points(m.name, figure) });
  return [
    h("div", { key: "span", class: "toolbar" }, h("h2", { class: "spacer" }, "History"), spanPicker(app)),
    h("div", { key: "charts", class: "charts" },
      chart(app, [line("reads_per_s", "reads"), line("writes_per_s", "writes"), { ...line("errors_per_s", "errors"), color: "var(--bad)" }],
        { ...figures.reads_per_s, title: "Requests per second" }),
      chart(app, [line("p99_us", "p99"), line("p50_us", "median")], { ...figures.p99_us, title: "Latency" }),
      ["queue", "cpu", "memory", "disk_free"].map((figure) => chart(app, [line(figure)], figures[figure]))),
  ];
}

function vnodes(app, m) {
  const ill = (v) => Number(!!v.busy || !["serving", "idle", "gone"].includes(v.state));
  const worstFirst = (a, b) => ill(b) - ill(a) || b.queue - a.queue || b.latency_us - a.latency_us;
  return card("Vnodes, worst first", h("a", { href: link("vnodes", { node: m.name }) }, "Sort and filter"),
    loaded(app, "nodeVnodes", "Its vnodes", (doc) => truncated(app, "nodeVnodes", doc.vnodes.toSorted(worstFirst), 5, (list) => vnodeTable(app, list))));
}

function log(app) {
  return card("Log", null, may(app, "admin") ? loaded(app, "nodeLog", "Its log", (doc) => logLines(doc.entries))
    : empty("The log is for administrators of the whole cluster."));
}
