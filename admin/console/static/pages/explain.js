// Explain: where a key belongs, and what each node holds of it.

import { query } from "../api.js";
import { hasKV } from "../cluster.js";
import { h } from "../dom.js";
import { ago, bytes, count } from "../format.js";
import { hero } from "../health.js";
import { badge, card, empty, failed, field, link, nodeTag, table } from "../parts.js";
import { ringView } from "../ringview.js";
import { consistency } from "./buckets.js";
import { leader, vnodeState } from "./vnodes.js";

const asked = (app) => app.params.get("key");

/** service is the service that is asked about; empty for kv. */
const service = (app) => (app.params.get("service") ?? (hasKV(app) ? "" : app.source.data("services")[0]?.name ?? "")).replace(/^kv$/, "");

export default {
  title: "Explain a key",
  shortcut: "x",
  nav: "Explain",
  about: "Where a key belongs, and what each node holds of it right now. Nothing is repaired by looking.",

  needs(app) {
    const path = "/v1/explain" + query({ service: service(app), bucket: app.params.get("bucket"), key: asked(app), record: service(app) && app.params.get("record") });
    return ["ring", asked(app) && { name: "explain", path, every: 3000 }];
  },

  view(app) {
    return [form(app), asked(app) ? answer(app) : h("section", { class: "card" }, empty("Name a key above: the bucket is “default” for kv, and empty for other services, unless you use another."))];
  },
};

function form(app) {
  const input = (name, more) => h("input", { key: name + service(app), name, value: app.params.get(name) ?? "", autocomplete: "off", spellcheck: "false", ...more });
  const names = new Set([service(app) || "kv", ...(app.source.data("services") ?? []).map((s) => s.name)]);
  const choose = (e) => (location.hash = link("explain", { service: e.target.value, key: e.target.form.elements.key.value }));
  return h("section", { class: "card" }, h("form", {
    class: "row-form", role: "search", onSubmit: (e) => {
      e.preventDefault();
      location.hash = link("explain", Object.fromEntries(new FormData(e.target)));
    },
  },
    names.size > 1 && field("Service", h("select", { name: "service", value: service(app) || "kv", onChange: choose }, [...names].sort().map((x) => h("option", { key: x, value: x }, x)))),
    field("Bucket", input("bucket", service(app) ? { placeholder: "none" } : { value: app.params.get("bucket") ?? "default", required: true })),
    field("Key", input("key", { required: true })),
    service(app) ? field("Record", input("record", { placeholder: "the key" })) : null,
    h("button", { class: "button primary" }, "Explain")));
}

function answer(app) {
  const doc = app.source.docs.explain;
  if (doc?.error && !doc.data) return failed(doc.error, "The key cannot be explained");
  const x = doc?.data;
  if (!x) return h("div", { class: "skeleton", "aria-busy": "true" }, h("span"), h("span"), h("span"));
  return [
    hero(x.agree ? "ok" : "warn", x.verdict),
    h("div", { class: "columns columns-explain" },
      h("section", { class: "card card-ring" }, h("h2", null, "On the ring"), place(app, x)),
      h("section", { class: "card" }, h("h2", null, "From the key to its nodes"), way(app, x))),
    card("Copies", open(x, asked(app)), copies(app, x)),
  ];
}

function open({ service: name, bucket }, key) {
  return name ? h("a", { href: link("service", { name, bucket, key }) }, "Look at the key") : h("a", { href: link("data", { bucket, key }) }, "Open the value");
}

function place(app, x) {
  const ring = app.source.data("ring");
  if (!ring) return null;
  return h("a", { href: link("ring", { p: x.partition }), class: "ring-link" }, ringView(app, ring, {
    selected: x.partition, hidden: (p) => p !== x.partition, center: ["P" + x.partition, "of " + ring.partitions, "gen " + x.gen],
  }));
}

function way(app, x) {
  const props = Object.entries(x.props).filter(([, v]) => v !== "default" && v !== false).map(([k, v]) => `${k}=${v}`);
  const leading = x.copies.find((c) => c.node === x.leader && c.consensus);
  const leaderless = x.copies.some((c) => !c.for && c.error) ? "Unknown: none of the replicas that answered." : "None: one is elected when a request needs it.";
  return h("ol", { class: "way" },
    h("li", null, h("b", null, "Hash"), h("p", { class: "mono" }, x.hash), h("p", { class: "muted" }, `SHA-1 of the bucket and the key${app.source.data("ring")?.hash_tags ? ", or of its {tag} if it has one" : ""}.`)),
    h("li", null, h("b", null, "Partition"), h("p", null, h("a", { href: link("ring", { p: x.partition }) }, "Partition " + x.partition), ", generation " + count(x.gen)), h("p", { class: "mono small" }, x.index)),
    h("li", null, h("b", null, "Preference list"), h("ol", { class: "preflist" }, x.preflist.map((e, i) => h("li", { key: String(i) }, nodeTag(app, e.node),
      e.role === "primary" ? badge("ok", "primary") : badge("warn", "stands in for " + e.for)))), h("p", { class: "muted" }, "Whom a request would go to now.")),
    x.exact && h("li", null, h("b", null, "Leader"), h("p", null, leading ? leader(app, leading) : leaderless)),
    x.service ? h("li", null, h("b", null, "Service"), h("p", null, x.service, " ", badge("info", x.exact ? "exact" : "quorum")), h("p", { class: "muted" }, `The record is “${x.record}”.`)) :
    h("li", null, h("b", null, "Bucket"), h("p", null, x.bucket, " ", badge("info", consistency(app, x.props))), h("p", { class: "muted" }, props.length ? props.join(", ") : "default properties")));
}

function copies(app, x) {
  const versions = [...new Set(x.copies.map((c) => c.version).filter(Boolean))];
  return table("Copies", [{ title: "Node" }, { title: "Slot" }, { title: "Vnode" }, { title: "Holds" }, { title: "Version" }, { title: "Written" }, { title: "Value" }],
    x.copies.map((c) => ({ key: c.node + (c.for ?? ""), cells: [
      nodeTag(app, c.node), c.slot >= 0 ? "slot " + c.slot : c.for ? "hint for " + c.for : "–", c.state ? vnodeState(c) : "–",
      holds(c), c.version ? h("span", { class: "version", title: c.version }, versions.length > 1 ? h("b", null, "v" + (versions.indexOf(c.version) + 1) + " ") : null, h("span", { class: "mono" }, c.version.slice(-8))) : "–",
      c.written ? h("span", { title: c.written }, ago(c.written), h("small", { class: "muted" }, " by " + c.by)) : "–", values(c),
    ] })), { cards: true });
}

function holds(c) {
  if (c.error) return h("span", { class: "tags" }, badge("bad", "not known"), h("small", { class: "muted" }, c.error));
  if (!c.found) return badge("none", "nothing");
  if (c.deleted) return badge("info", "tombstone");
  return c.values.length > 1 ? badge("warn", c.values.length + " siblings") : badge("ok", "a value");
}

function values(c) {
  if (c.values.length === 0) return "–";
  return h("ul", { class: "values" }, c.values.map((v, i) => h("li", { key: String(i) },
    h("code", null, (v.text ? v.preview : "0x" + v.preview) + (v.cut ? "…" : "")), h("small", { class: "muted" }, bytes(v.bytes) + (v.expired ? ", expired" : v.expires ? ", expires " + v.expires : "")))));
}
