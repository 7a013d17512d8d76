// Buckets: how many replicas answer for the keys of a bucket, and whether concurrent values are kept.

import { get, put } from "../api.js";
import { may } from "../cluster.js";
import { h } from "../dom.js";
import { natural } from "../format.js";
import { bucketPath } from "../kv.js";
import { badge, button, empty, failed, field, link, table, wait } from "../parts.js";

const quorums = ["r", "w", "pr", "pw"];
const about = {
  r: "Replicas that must answer a read", w: "Replicas that must have stored a write",
  pr: "Primaries among those of a read", pw: "Primaries among those of a write",
};

export default {
  title: "Buckets",
  shortcut: "b",
  kv: true,
  about: "The consistency and default quorums of each bucket. Changes apply at once.",
  needs: () => ["ring", { name: "buckets", path: "/v1/buckets", every: 5000 }],

  view(app) {
    const doc = app.source.docs.buckets;
    if (!doc?.data) return doc?.error ? failed(doc.error, "The buckets cannot be shown") : wait(app, "buckets", "The buckets");
    if (!app.source.data("ring")) return wait(app, "ring", "The buckets");
    return [list(app, doc.data), (app.session?.role ?? "admin") === "admin" && other(app)];
  },
};

/** consistency is "exact" or "quorum", for a bucket with these properties. */
export function consistency(app, { exact, siblings, sloppy } = {}) {
  const wanted = typeof exact === "boolean" ? exact : app.source.data("ring")?.exact_buckets;
  return wanted && !siblings && sloppy !== true ? "exact" : "quorum";
}

function list(app, buckets) {
  const columns = [{ title: "Bucket" }, { title: "Consistency" }, ...quorums.map((q) => ({ title: q.toUpperCase() })), { title: "Sloppy" }, { title: "Concurrent values" }, { title: "" }];
  return h("section", { class: "card", "aria-label": "Buckets" }, h("h2", null, "With properties of their own"),
    buckets.length === 0 ? empty("No bucket has any.")
      : table("Buckets", columns, buckets.toSorted((a, b) => natural(a.bucket, b.bucket)).map((b) => ({ key: b.bucket, cells: [
        h("a", { href: link("data", { bucket: b.bucket }) }, b.bucket), badge("info", consistency(app, b)),
        ...quorums.map((q) => word(b[q])), word(b.sloppy), b.siblings ? "all kept" : h("span", { class: "muted" }, "the newest wins"),
        may(app, "admin", b.bucket) && button("Change", () => change(app, b), "small")] })), { cards: true }));
}

const word = (v) => (v === "default" ? h("span", { class: "muted" }, "default") : v === true ? "yes" : v === false ? "no" : String(v));

function other(app) {
  return h("section", { class: "card" }, h("h2", null, "Any bucket"),
    h("p", null, `A bucket exists once a key is written to it. In this cluster, buckets are ${consistency(app)} buckets unless you change them.`),
    h("form", { class: "row-form", onSubmit: (e) => { e.preventDefault(); open(app, new FormData(e.target).get("bucket")); } },
      field("Bucket", h("input", { name: "bucket", placeholder: "carts", autocomplete: "off", spellcheck: "false", required: true })),
      h("button", { class: "button" }, "Open")));
}

async function open(app, bucket) {
  await app.act(null, async () => change(app, { bucket, ...(await get(bucketPath(bucket))) }));
}

function change(app, b) {
  const was = (name) => String(b[name] ?? "default");
  app.confirm({
    title: `Bucket ${b.bucket}`,
    fields: [
      { name: "exact", label: "Consistency", value: was("exact"), help: "An exact bucket has neither siblings nor sloppy quorums. It can be changed while in use.", options: [
        { value: "default", text: `default (${consistency(app)})` },
        { value: "true", text: "exact: linearizable, needs a majority of the replicas" },
        { value: "false", text: "quorum: eventually consistent, can write without a majority" }] },
      ...quorums.map((q) => ({ name: q, label: `${about[q]} (${q.toUpperCase()})`, options: [...new Set(["default", "1", "2", "3", "quorum", "all", was(q)])], value: was(q) })),
      { name: "sloppy", label: "Nodes that stand in for others count", options: [{ value: "default", text: "default" }, { value: "true", text: "yes: it goes on with fewer, and a read may miss a write" }, { value: "false", text: "no" }], value: was("sloppy") },
      { name: "siblings", label: "Values that were written concurrently", options: [{ value: "false", text: "the newest wins" }, { value: "true", text: "all are kept, until one takes their place" }], value: was("siblings"),
        help: b.siblings ? "If they are not kept any more, the next write to a key takes the place of all its values." : "A read then shows several, and a context to write back with." }],
    actions: [{ text: "Change", run: (v) => app.act(`Bucket ${b.bucket} is changed.`, () => put(bucketPath(b.bucket), body(b, v))) }],
  });
}

/** body has what is to change: words and numbers as the API has them. */
function body(b, values) {
  const plain = { true: true, false: false };
  return Object.fromEntries(Object.entries(values).filter(([k, v]) => v !== String(b[k] ?? "default")).map(([k, v]) => [k, plain[v] ?? (/^\d+$/.test(v) ? Number(v) : v)]));
}
