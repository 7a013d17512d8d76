// Ring: who holds what, and what is on its way.

import { bar } from "../chart.js";
import { members, replicasEach } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, count, listed, plural } from "../format.js";
import { lanes } from "../lanes.js";
import { button, card, empty, field, icon, link, loaded, nodeTag, pairs, swatch, table, truncated, wait } from "../parts.js";
import { highlighted, ringLegend, ringView, steps } from "../ringview.js";
import { leader, vnodeState } from "./vnodes.js";

/** selections are the filters by name: [title, partitions]. */
function selections(app, ring, status) {
  return new Map([
    ["all", ["All partitions", [...ring.owners.keys()]]],
    ["short", ["Short of a replica", status.live.short_partitions ?? []]],
    ["trouble", ["Without a majority", status.live.minority]],
    ["moving", ["Moving now", [...new Set(steps(app).map((t) => t.partition))]]],
    ["pending", ["To be changed", Object.keys(ring.pending ?? {}).map(Number)]],
  ]);
}

const chosen = (app) => {
  const s = app.params.get("p");
  const q = app.source.data("ring")?.partitions ?? Number.POSITIVE_INFINITY;
  return s !== null && /^\d+$/.test(s) && +s < q ? +s : null;
};

export default {
  title: "Ring",
  shortcut: "r",
  about: "Each slice is a partition and each band one of its slots, the owner outermost.",

  needs(app) {
    const p = chosen(app);
    return ["ring", p !== null && { name: "partition", path: `/v1/vnodes?partition=${p}`, every: 2000 }];
  },

  view(app) {
    const ring = app.source.data("ring");
    const status = app.source.data("status");
    if (!ring || !status) return wait(app, ring ? "status" : "ring", "The ring");
    const choices = selections(app, ring, status);
    const show = choices.has(app.params.get("show")) ? app.params.get("show") : "all";
    const [title, partitions] = choices.get(show);
    const kept = new Set(partitions);
    const hover = app.local.hover ?? null;
    const o = {
      node: highlighted(app), selected: chosen(app), hidden: (p) => !kept.has(p),
      current: () => chosen(app), onSelect: (p) => app.go({ p: p === chosen(app) ? null : p }),
      onHover: (p) => { if (p !== hover) { app.local.hover = p; app.update(); } },
      center: hover !== null ? ["P" + hover, ...ring.owners[hover].slice(0, 4)]
        : [String(kept.size), "partitions", show === "all" ? replicasEach(ring) : title.toLowerCase()],
    };
    return [
      h("div", { class: "ring-page" },
        h("section", { class: "card" }, ringView(app, ring, o), ringLegend(app, ring, o.node)),
        h("div", { class: "stack" }, filters(app, ring, choices, show, o.node),
          h("div", { class: "ring-details" }, o.selected === null ? list(app, ring, title, partitions) : details(app, ring, o.selected)))),
      card("Slots by node", ring.pending && h("span", { class: "muted small" }, "Small marks are planned slots."), lanes(app, ring, o)),
    ];
  },
};

function filters(app, ring, choices, show, node) {
  const chip = ({ name }) => h("button", {
    key: name, type: "button", class: "chip", "aria-pressed": String(name === node), onClick: () => app.go({ node: name === node ? null : name }),
  }, swatch(app, name), name);
  return h("div", { class: "card filters" },
    field("Show", h("select", { name: "show", value: show, onChange: (e) => app.go({ show: e.target.value, p: null }) },
      [...choices].map(([name, [title, partitions]]) => h("option", { value: name }, `${title} (${partitions.length})`)))),
    field("Partition", h("input", {
      type: "number", min: 0, max: ring.partitions - 1, value: app.params.get("p") ?? "", placeholder: `0–${ring.partitions - 1}`, onInput: (e) => app.go({ p: e.target.value }),
    })),
    h("div", { class: "chips", role: "group", "aria-label": "Highlight a node" }, members(app).map(chip)));
}

const tags = (app, names) => h("span", { class: "tags" }, names.map((n) => nodeTag(app, n)));

function list(app, ring, title, partitions) {
  const row = (p) => ({ key: p, cells: [h("a", { href: link("ring", { ...Object.fromEntries(app.params), p }) }, "P" + p), tags(app, ring.owners[p])] });
  return card(title, h("a", { href: link("explain") }, "Locate a key"), partitions.length === 0 ? empty("None.")
    : truncated(app, "partitions", partitions, 6, (some) => table(title, [{ title: "Partition" }, { title: "Replicas" }], some.map(row))));
}

function details(app, ring, p) {
  const step = steps(app).find((t) => t.partition === p);
  const leaders = (app.source.data("partition")?.vnodes ?? []).filter((v) => v.partition === p && v.consensus?.role === "leader");
  return card("Partition " + p, button("Close", () => app.go({ p: null }), "small quiet"),
    pairs([
      ["Replicas", tags(app, ring.owners[p])],
      ring.pending?.[p] && ["Planned", tags(app, ring.pending[p])],
      ...leaders.map((v) => ["Leader of " + v.service, leader(app, v)]),
      ["Generation", count(ring.gens[p])],
      ["Index", h("code", null, String((BigInt(p) << 160n) / BigInt(ring.partitions)))],
    ]),
    step && h("div", { class: "notice notice-info" }, icon("transfers"), h("div", null,
      h("p", null, `${step.kind} of slot ${step.slot}: `, nodeTag(app, step.from, null), " → ", nodeTag(app, step.to, null), `, ${step.phase}`),
      bar(step.percent / 100, `${step.percent} %`, app.color(step.to)),
      h("p", { class: "muted" }, `${plural(step.records, "record")}, ${bytes(step.bytes)}`))),
    h("h3", null, "Vnodes"), loaded(app, "partition", "Its vnodes", (doc) => vnodes(app, doc)));
}

function vnodes(app, doc) {
  if (doc.vnodes.length === 0) return empty("No live node has a vnode of this partition.");
  const several = new Set(doc.vnodes.map((v) => v.service)).size > 1;
  return [
    table("Vnodes", [{ title: "Node" }, { title: "State" }, { title: "Records", num: true }, { title: "Size", num: true }, { title: "Queue", num: true, wide: true }],
      doc.vnodes.map((v) => ({ key: v.node + v.service + (v.for ?? ""), cells: [
        h("span", { class: "who" }, nodeTag(app, v.node), h("small", { class: "muted" }, several && v.service, v.for && " for " + v.for)),
        vnodeState(v), count(v.records), bytes(v.bytes), count(v.queue),
      ] }))),
    doc.silent.length > 0 && h("p", { class: "muted" }, `No answer from ${listed(doc.silent)}.`),
  ];
}
