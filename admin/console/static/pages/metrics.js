// Metrics: the history of all nodes, and this node's Prometheus metrics.

import { root } from "../api.js";
import { chart, spanPicker, sparkline, within } from "../chart.js";
import { crowded } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, count, listed, micros, rate } from "../format.js";
import { empty, field, loaded, nodeLink, notice, truncated, wait } from "../parts.js";

/** figures describes the chart of each field of a history sample. */
export const figures = {
  reads_per_s: { title: "Reads per second", about: "Received from clients.", unit: rate, atLeast: 1 },
  writes_per_s: { title: "Writes per second", about: "Received from clients.", unit: rate, atLeast: 1 },
  errors_per_s: { title: "Errors per second", about: "“Not found” is not an error.", unit: rate, atLeast: 1 },
  queue: { title: "Queued", about: "Requests and tasks waiting for a vnode.", unit: count, atLeast: 4 },
  p99_us: { title: "Latency, 99th percentile", about: "From arrival to answer.", unit: micros, atLeast: 100 },
  p50_us: { title: "Latency, median", about: "From arrival to answer.", unit: micros, atLeast: 100 },
  cpu: { title: "CPU", about: "Cores used by the process.", unit: (n) => n?.toFixed(2) ?? "–", atLeast: 0.1 },
  memory: { title: "Memory", about: "Held by the process.", unit: bytes, atLeast: 1000 },
  disk_free: { title: "Disk free", about: "On the disk of the data directory.", unit: bytes, atLeast: 1000, lowIsBad: true },
};

export default {
  title: "Metrics",
  shortcut: "c",
  about: "Each node keeps its last hour. For more, scrape /metrics.",
  needs: (app) => ["metrics", app.history.source],
  tools: spanPicker,

  view: (app) => [
    loaded(app, "history", "The history", ({ silent }) => [
      silent.length > 0 && notice("warn", `No new samples from ${listed(silent)}.`),
      crowded(app) && h("p", { class: "muted" }, "Each chart shows the five nodes with the worst peaks in this span."),
      h("div", { key: "charts", class: "charts" }, Object.entries(figures).map(([name, f]) => chart(app, series(app, name), f))),
    ]),
    own(app),
  ],
};

function series(app, name) {
  const sign = figures[name].lowIsBad ? -1 : 1;
  const { span } = app;
  const all = app.history.series(name).map((s) => ({
    ...s, color: app.color(s.name), href: nodeLink(s.name), peak: Math.max(...within(s.points, span).map((p) => sign * p.value)),
  })).filter((s) => Number.isFinite(s.peak));
  return crowded(app) ? all.sort((a, b) => b.peak - a.peak).slice(0, 5) : all;
}

/**
 * parse reads the text format of Prometheus: what a line says besides its name, labels and value is
 * not used. Of a histogram it keeps sum and count.
 */
export function parse(text) {
  const help = {};
  const kinds = {};
  const samples = [];
  for (const line of text.split("\n")) {
    const about = line.match(/^# (HELP|TYPE) (\S+) (.*)$/);
    if (about) (about[1] === "HELP" ? help : kinds)[about[2]] = about[3];
    const m = line.match(/^([a-zA-Z_:][\w:]*)(\{.*\})? (\S+)/);
    if (m && !m[1].endsWith("_bucket")) samples.push({ name: m[1], labels: m[2] ?? "", value: Number(m[3].replace("+Inf", "Infinity").replace("-Inf", "-Infinity")) });
  }
  const family = (name) => (name in help ? name : name.replace(/_(sum|count)$/, ""));
  return samples.map((s) => ({ ...s, help: help[family(s.name)] ?? "", kind: kinds[s.name] ?? (kinds[family(s.name)] === "histogram" ? "counter" : "") }));
}

const seen = new Map(); // by series: its last samples, for the sparkline

function remember(key, value, at) {
  const points = seen.get(key) ?? [];
  if (points.at(-1)?.at !== at) points.push({ at, value });
  while (points.length > 60) points.shift();
  seen.set(key, points);
  return points;
}

function own(app) {
  const doc = app.source.docs.metrics;
  if (!doc?.data) return h("section", { class: "card" }, h("h2", null, "This node"), wait(app, "metrics", "Its metrics"));
  const find = (app.params.get("find") ?? "").toLowerCase();
  const every = parse(doc.data).map((s) => ({ ...s, points: remember(s.name + s.labels, s.value, doc.at) }));
  const shown = every.filter((s) => (find ? (s.name + s.labels + s.help).toLowerCase().includes(find) : s.name.startsWith("ringcore_") && !s.name.startsWith("ringcore_http_")));
  return h("section", { key: "own", class: "card", "aria-label": "This node's metrics" },
    h("div", { class: "card-head" }, h("h2", null, "This node"), h("a", { href: root + "/metrics" }, "/metrics")),
    field("Find", h("input", { type: "search", value: app.params.get("find") ?? "", placeholder: "name, label or help", onInput: (e) => app.go({ find: e.target.value }) })),
    shown.length === 0 ? empty("No metric matches.")
      : truncated(app, "metrics", shown, 8, (list) => h("ul", { class: "metric-list" }, list.map((s) => h("li", { key: s.name + s.labels },
        h("div", null, h("p", { class: "mono" }, s.name.replace(/^ringcore_/, ""), h("span", { class: "muted" }, s.labels)), h("p", { class: "muted small" }, s.help)),
        sparkline(s.kind === "counter" ? steps(s.points) : s.points, { from: doc.at - 120_000, to: doc.at, step: 5000 }),
        h("b", { class: "num" }, figure(s)))))));
}

/** steps are a counter's rises. */
function steps(points) {
  return points.slice(1).map((p, i) => ({ at: p.at, value: Math.max(0, p.value - points[i].value) }));
}

function figure(s) {
  if (s.name.endsWith("_bytes") || s.name.endsWith("_bytes_total")) return bytes(s.value);
  return Number.isInteger(s.value) ? count(s.value) : s.value.toPrecision(4);
}
