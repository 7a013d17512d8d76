// Traffic: rates and errors by bucket, hot keys and slow requests.

import { query } from "../api.js";
import { bar } from "../chart.js";
import { members } from "../cluster.js";
import { h } from "../dom.js";
import { dateTime, listed, micros, percent, rate } from "../format.js";
import { keyLabel, keyLink } from "../kv.js";
import { badge, card, empty, filter, link, loaded, nodeTag, notice, table, truncated } from "../parts.js";

export const trafficSource = (node) => ({ name: "traffic", path: "/v1/traffic" + query({ node }), every: 3000 });

export default {
  title: "Traffic",
  shortcut: "f",
  about: "Client requests. Rates are averages over the last minute.",
  needs: (app) => [trafficSource(app.params.get("node"))],
  tools: (app) => filter(app, "node", "Received by", members(app).map((m) => m.name)),

  view: (app) => loaded(app, "traffic", "The traffic", (t) => [
    t.silent.length > 0 && notice("warn", `No figures from ${listed(t.silent)}.`),
    rates(app, t), requests(app, t),
  ]),
};

const stored = (x) => x.service === "kv" && !!x.bucket;

function target(b) {
  if (b.other) return "all other buckets";
  return stored(b) ? h("a", { href: link("data", { bucket: b.bucket }) }, b.bucket) : [h("a", { href: link("service", { name: b.service }) }, "service " + b.service), b.bucket && ", " + b.bucket];
}

function key(k) {
  const text = `${stored(k) ? k.bucket : k.service} / ${keyLabel(k)}${k.truncated ? "…" : ""}`;
  return stored(k) && !k.truncated ? h("a", { class: "mono", href: keyLink(k) }, text) : h("span", { class: "mono" }, text);
}

function rates(app, t) {
  const all = t.buckets.reduce((sum, b) => sum + b.requests, 0);
  const columns = [{ title: "Bucket" }, { title: "Share", wide: true }, ...["Reads/s", "Writes/s", "Errors/s"].map((title) => ({ title, num: true })), { title: "Failing" }];
  const row = (b) => ({ key: `${b.service} ${b.bucket} ${b.other}`, cells: [
    target(b), bar(b.requests / all, "Share of all requests"), rate(b.reads_per_s), rate(b.writes_per_s), rate(b.errors_per_s),
    b.errors > 0 ? h("span", { class: "tags" }, badge("bad", percent(b.errors / b.requests)), h("code", null, b.last_error)) : "–",
  ] });
  return card("Rates by bucket", null, t.buckets.length === 0 ? empty("No requests in the last minute.")
    : truncated(app, "rates", t.buckets, 10, (list) => table("Rates", columns, list.map(row), { cards: true })));
}

/** requests shows the hot keys and the slow requests. */
export function requests(app, t, limit = 10) {
  const hot = (list) => table("Hot keys", [{ title: "Key" }, { title: "Requests/s", num: true }], list.map((k) => ({ cells: [key(k), rate(k.per_s)] })));
  const slow = (list) => table("Slow requests",
    [{ title: "Key" }, { title: "When", wide: true }, { title: "Node", wide: true }, { title: "Waited for" }, { title: "Request", wide: true }, { title: "Took", num: true }],
    list.map((r) => ({ cells: [h("span", { class: "tags" }, key(r), r.code !== "ok" && badge("warn", r.code)), dateTime(r.at), nodeTag(app, r.node),
      nodeTag(app, r.waited_for ?? r.node), r.op, micros(r.ms * 1000)] })));
  return h("div", { key: "requests", class: "halves halves-wide" },
    card("Hot keys", h("span", { class: "muted" }, "sampled"), t.hot_keys.length === 0 ? empty("No key stands out.") : truncated(app, "hot", t.hot_keys, limit, hot)),
    card("Slow requests", h("span", { class: "muted" }, `over ${t.slow_ms} ms`), t.slow.length === 0 ? empty("No slow requests.") : truncated(app, "slow", t.slow, limit, slow)));
}
