// Data: buckets, their keys by prefix, and one value. These read stored data, so none is polled.

import { may } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, natural, plural } from "../format.js";
import { keyLabel, keyLink, listKeys, readKey } from "../kv.js";
import { button, card, empty, field, link, loaded, notice } from "../parts.js";
import { create, valueCard } from "./key.js";

const pageSize = 50;

export default {
  title: "Data",
  shortcut: "d",
  kv: true,
  about: "Browse and edit the key/value store.",

  needs(app) {
    const { bucket, prefix, cursor, key, encoding } = Object.fromEntries(app.params);
    return [
      "usage",
      bucket && { name: "keys", path: link("keys", { bucket, prefix, cursor }), read: () => listKeys(bucket, { prefix, cursor, limit: pageSize }) },
      bucket && (key || encoding) && { name: "value", path: keyLink({ bucket, key, encoding }), read: () => readKey({ bucket, key, encoding }) },
    ];
  },

  view(app) {
    const at = Object.fromEntries(app.params);
    if (!at.bucket) return h("div", { class: "browser browser-1" }, buckets(app, at), card("Keys", null, empty("Choose a bucket.")));
    const open = at.key || at.encoding;
    return [
      h("a", { class: "browser-back", href: link("data", open ? { ...at, key: null, encoding: null } : {}) }, open ? "← Keys of " + at.bucket : "← Buckets"),
      h("div", { class: "browser browser-" + (open ? 3 : 2) },
        buckets(app, at), keys(app, at), open ? valueCard(app) : card("Value", null, empty("Choose a key."))),
    ];
  },
};

/** lookup is a form of one field. */
function lookup(label, input, action, href) {
  const onSubmit = (e) => {
    e.preventDefault();
    location.hash = href(e.target.elements[input.name].value);
  };
  return h("form", { key: "form", class: "lookup", onSubmit },
    field(label, h("input", { autocomplete: "off", spellcheck: "false", ...input })), h("button", { class: "button" }, action));
}

function buckets(app, at) {
  const item = (b) => h("li", { key: b.bucket }, h("a", { href: link("data", { bucket: b.bucket }), "aria-current": b.bucket === at.bucket && "true" },
    h("b", null, b.bucket), h("small", { class: "muted" }, `${b.estimated ? "about " : ""}${plural(b.keys, "key")} · ${bytes(b.bytes)}`)));
  return card("Buckets", button("Reload", () => app.source.refresh("usage", "keys", "value"), "small quiet"),
    lookup("Bucket name", { name: "bucket", required: true }, "Open", (bucket) => link("data", { bucket })),
    loaded(app, "usage", "The buckets", (usage) => [
      !usage.complete && notice("warn", "Some partitions did not answer, so the sizes are too low."),
      usage.buckets.length === 0 ? empty("No keys yet. Open a bucket by name to add one.")
        : h("ul", { class: "pick-list" }, usage.buckets.toSorted((a, b) => natural(a.bucket, b.bucket)).map(item)),
    ]));
}

function keys(app, at) {
  const { bucket, prefix, cursor } = at;
  const item = (k) => h("li", { key: keyLink(k) }, h("a", {
    class: "mono", href: keyLink(k, { prefix, cursor }), "aria-current": !!(at.key || at.encoding) && keyLink(k) === keyLink(at) && "true",
  }, keyLabel(k)));
  return card("Keys of " + bucket, may(app, "write", bucket) && button("New key", () => create(app, bucket, prefix), "small"),
    lookup("Prefix", { name: "prefix", type: "search", value: prefix ?? "" }, "Find", (text) => link("data", { bucket, prefix: text })),
    loaded(app, "keys", "The keys", (page) => [
      !page.complete && notice("warn", `Keys may be missing: ${page.error?.detail ?? "some partitions did not answer"}.`),
      page.keys.length === 0 ? empty(prefix ? "No key has this prefix." : "This bucket is empty.") : h("ul", { class: "pick-list" }, page.keys.map(item)),
      h("p", { class: "pager" },
        cursor && h("a", { href: link("data", { bucket, prefix }) }, "First page"),
        page.next && h("a", { key: "next", href: link("data", { bucket, prefix, cursor: page.next }) }, "Next page")),
    ]));
}
