// Vnodes: the queue, latency and size of each.

import { crowded, members } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, count, micros, natural, plural } from "../format.js";
import { badge, button, empty, failed, field, filter, link, memberState, nodeTag, table, wait } from "../parts.js";

const page = 25;
const columns = {
  partition: { title: "Partition", of: (v) => v.partition },
  service: { title: "Service", wide: true, of: (v) => v.service },
  node: { title: "Node", of: (v) => v.node },
  slot: { title: "Slot", num: true, wide: true, of: (v) => (v.slot < 0 ? 99 : v.slot) },
  state: { title: "State", of: (v) => v.state },
  queue: { title: "Queue", num: true, of: (v) => v.queue },
  latency: { title: "Latency", num: true, of: (v) => v.latency_us },
  requests: { title: "Requests", num: true, wide: true, of: (v) => v.requests },
  records: { title: "Records", num: true, wide: true, of: (v) => v.records ?? -1 },
  bytes: { title: "Size", num: true, wide: true, of: (v) => v.bytes ?? -1 },
};

export default {
  title: "Vnodes",
  about: "Each serves one partition of one service on one node. Its records include tombstones, and those of timers, messages and tasks.",
  shortcut: "v",
  needs: () => ["vnodes"],

  view(app) {
    const doc = app.source.docs.vnodes;
    if (!doc?.data) return wait(app, "vnodes", "Vnodes");
    const all = doc.data.vnodes;
    return [doc.error && failed(doc.error, "The vnodes may be out of date"), byNode(app, all, doc.data.silent), list(app, all)];
  },
};

function byNode(app, all, silent) {
  const nodes = members(app).map((m) => {
    const own = all.filter((v) => v.node === m.name && v.state !== "gone");
    const sum = (of) => own.reduce((total, v) => total + Number(of(v) ?? 0), 0);
    return {
      ...m, silent: !m.up || silent.includes(m.name), vnodes: own.length, queue: sum((v) => v.queue), bytes: sum((v) => v.bytes),
      stuck: sum((v) => v.busy), waiting: sum((v) => v.state !== "serving" && v.state !== "idle"),
    };
  });
  if (crowded(app)) nodes.sort((a, b) => b.silent - a.silent || b.stuck - a.stuck || b.waiting - a.waiting || b.queue - a.queue).splice(5);
  const summary = (n) => [
    h("p", { class: "figure-value" }, plural(n.vnodes, "vnode")),
    h("p", { class: "muted" }, `${count(n.queue)} queued · ${bytes(n.bytes)}`),
    h("div", { class: "tags" }, n.stuck > 0 && badge("bad", `${n.stuck} stuck`), n.waiting > 0 && badge("info", `${n.waiting} not serving`)),
  ];
  return [
    crowded(app) && h("p", { class: "muted" }, `The worst five of ${members(app).length} nodes:`),
    h("section", { class: "figures figures-nodes", "aria-label": "By node" }, nodes.map((n) => h("div", { class: "card figure", key: n.name },
      h("h2", null, nodeTag(app, n.name)), n.silent ? h("p", null, n.up ? badge("warn", "no answer") : memberState(n)) : summary(n)))),
  ];
}

export const vnodeTable = (app, vnodes) => table("Vnodes", Object.values(columns), vnodes.map((v) => row(app, v)));

/** role is a replica's part in the log of an exact partition. */
const role = (c) => c && h("span", { class: "wide" }, badge({ leader: "info", follower: "none" }[c.role] ?? "warn", `${c.role}, term ${c.term}`));

/** leader describes a vnode or copy that leads. An idle one has no lease, which is normal. */
export const leader = (app, { node, consensus: c }) => h("span", { class: "tags" }, nodeTag(app, node),
  `term ${c.term}, ${c.lease_ms > 0 ? "holds a lease" : "the next read asks a majority"}`);

export function vnodeState(v) {
  const kind = { serving: "ok", lost: "bad", idle: "none", gone: "none" }[v.state] ?? "info";
  return h("span", { class: "tags" }, v.busy ? badge("bad", "stuck") : badge(kind, v.state), role(v.consensus),
    v.reason && h("small", { class: "muted wide" }, v.reason));
}

function list(app, all) {
  const get = (name) => app.params.get(name) ?? "";
  const sort = columns[get("sort")] ? get("sort") : "queue";
  const up = get("up") === "1";
  const chosen = all.filter((v) => (!get("node") || v.node === get("node")) && (!get("service") || v.service === get("service"))
    && (!get("state") || v.state === get("state")) && (get("p") === "" || String(v.partition) === get("p")));
  const { of } = columns[sort];
  chosen.sort((a, b) => (typeof of(a) === "string" ? natural(of(a), of(b)) : of(a) - of(b)) * (up ? 1 : -1)
    || (a.state === "gone") - (b.state === "gone") || a.partition - b.partition || a.slot - b.slot);
  const shown = app.local.vnodes ?? page;
  const pick = (name, title) => filter(app, name, title, all.map((v) => v[name]));
  return h("section", { class: "card", "aria-label": "Vnodes" },
    h("div", { class: "filters" }, pick("node", "Node"), pick("service", "Service"), pick("state", "State"),
      field("Partition", h("input", { type: "number", min: 0, value: get("p"), placeholder: "all", onInput: (e) => app.go({ p: e.target.value }) })),
      h("p", { class: "muted filters-count", role: "status" }, chosen.length === all.length ? plural(all.length, "vnode") : `${chosen.length} of ${plural(all.length, "vnode")}`)),
    chosen.length === 0 ? empty("No vnode matches.", button("Show all", () => app.go({ node: "", service: "", state: "", p: "" })))
      : table("Vnodes", Object.entries(columns).map(([name, c]) => ({
        title: c.title, num: c.num, wide: c.wide, sort: name === sort ? (up ? "ascending" : "descending") : undefined,
        onSort: () => app.go({ sort: name, up: name === sort && !up ? "1" : "" }),
      })), chosen.slice(0, shown).map((v) => row(app, v))),
    chosen.length > shown && button(`Show ${Math.min(page, chosen.length - shown)} more`, () => { app.local.vnodes = shown + page; app.update(); }, "quiet"),
    h("p", { class: "muted" }, "Latency is from a request's arrival at the vnode to its answer, of one in 16 requests, smoothed. Sizes are those of keys and values; – stands for a file that has not been opened since the node's start."));
}

function row(app, v) {
  return { key: [v.node, v.service, v.partition, v.for].join(" "), cells: [
    h("a", { href: link("ring", { p: v.partition }) }, "P" + v.partition), v.service, nodeTag(app, v.node), v.slot < 0 ? (v.for ? "for " + v.for : "–") : String(v.slot),
    vnodeState(v), count(v.queue), v.latency_us ? micros(v.latency_us) : "–", count(v.requests), count(v.records), bytes(v.bytes),
  ] };
}
