// One key of the data browser: its value or siblings, and the dialogs that change it.

import { root } from "../api.js";
import { may } from "../cluster.js";
import { h } from "../dom.js";
import { bytes, dateTime, plural } from "../format.js";
import { deleteKey, keyLabel, keyLink, writeKey } from "../kv.js";
import { badge, button, card, empty, link, loaded, notice, segmented, table, truncated } from "../parts.js";
import { draft, fromBase64, label, parse, show, utf8 } from "../value.js";

const formats = { text: "Text", json: "JSON", hex: "Hex" };
const maxShown = 32_000; // bytes
const maxEdited = 256_000;

export function valueCard(app) {
  return card("Value", button("Reload", () => app.source.refresh("value"), "small quiet"), loaded(app, "value", "The value", (k) => [
    h("p", { class: "key-name mono" }, keyLabel(k)),
    k.expires && h("p", { class: "muted" }, "Expires " + dateTime(k.expires)),
    k.values.length === 0 && empty("This key does not exist."),
    k.values.length > 1 && notice("warn", `${k.values.length} siblings were written concurrently. Keep one, or edit one to merge them.`),
    k.hash ? hash(app, k, k.values[0].data) : k.values.map((v, i) => value(app, k, v, k.values.length > 1 && `Sibling ${i + 1}`)),
    h("div", { key: "foot", class: "toolbar" },
      !k.encoding && h("a", { href: link("explain", { bucket: k.bucket, key: k.key }) }, "Explain its replicas"),
      k.values.length === 1 && h("a", { href: root + k.path, download: keyLabel(k) }, "Download"),
      h("span", { class: "spacer" }),
      !may(app, "write", k.bucket) ? h("span", { class: "muted" }, "Read only: changes need the write role.")
        : k.values.length > 0 && button("Delete", () => remove(app, k), "small danger")),
  ]));
}

function value(app, k, v, sibling) {
  const format = v.formats.find((f) => f === app.params.get("as")) ?? v.formats[0];
  const writable = may(app, "write", k.bucket);
  const size = v.data.length;
  return h("div", { class: "value" },
    h("div", { class: "toolbar" },
      segmented("Format", Object.entries(formats).map(([f, text]) => [f, text, !v.formats.includes(f)]), format, (as) => app.go({ as })),
      h("span", { class: "muted spacer" }, sibling && sibling + " · ", bytes(size)),
      writable && sibling && button("Keep this one", () => keep(app, k, v, sibling), "small"),
      writable && size <= maxEdited && button("Edit", () => edit(app, k, draft(v.data, format)), "small")),
    h("pre", { class: "value-" + format, tabindex: 0 }, show(v.data.subarray(0, maxShown), format)),
    size > maxShown && h("p", { class: "muted small" }, `The first ${bytes(maxShown)} are shown.`, size > maxEdited && " The value is too large to edit here."));
}

/** hash shows a Redis hash. Its JSON is an object or a list of pairs, of strings or {base64}. */
function hash(app, k, data) {
  const doc = (k.parsed ??= JSON.parse(show(data, "text")));
  const fields = Array.isArray(doc) ? doc : Object.entries(doc);
  const cell = (x) => {
    const text = label(typeof x === "string" ? utf8(x.slice(0, 201)) : fromBase64(x.base64.slice(0, 268)));
    return h("span", { class: "mono" }, text.length > 200 ? text.slice(0, 200) + "…" : text);
  };
  return h("div", { class: "value" },
    h("div", { class: "toolbar" }, badge("info", "hash"), h("span", { class: "muted spacer" }, plural(fields.length, "field")),
      may(app, "write", k.bucket) && data.length <= maxEdited && button("Edit", () => edit(app, k, { format: "json", text: show(data, "json") }), "small")),
    truncated(app, "fields", fields, 20, (list) => table("Fields", [{ title: "Field" }, { title: "Value" }], list.map((pair) => ({ cells: pair.map(cell) })))));
}

/** apply runs a change and reads again what it affects. */
async function apply(app, message, change) {
  const ok = await app.act(message, change);
  app.source.refresh("value", ...(ok ? ["keys", "usage"] : []));
  return ok;
}

const formatField = (names, chosen) => ({ name: "format", label: "Format", value: chosen, options: names.map((f) => ({ value: f, text: formats[f] })) });

export function create(app, bucket, prefix) {
  app.confirm({
    title: "New key in " + bucket,
    fields: [{ name: "key", label: "Key", value: prefix, required: true }, { name: "text", label: "Value", type: "textarea" }, formatField(Object.keys(formats), "text")],
    actions: [{ text: "Create", run: (v) => apply(app, "The key is created.", async () => {
      await writeKey({ bucket, key: v.key }, parse(v));
      location.hash = keyLink({ bucket, key: v.key }, { prefix });
    }) }],
  });
}

function edit(app, k, start) {
  app.confirm({
    title: "Edit " + keyLabel(k),
    body: h("p", { class: "muted" }, k.values.length > 1 && `This value replaces all ${k.values.length} siblings. `,
      "It is saved only if nobody has changed the key meanwhile.", k.expires && " The expiry time is kept."),
    fields: [{ name: "text", label: "Value", type: "textarea", value: start.text }, formatField(k.hash || start.format === "hex" ? [start.format] : ["text", "json"], start.format)],
    actions: [{ text: "Save", run: (v) => apply(app, "The value is saved.", () => writeKey(k, parse({ ...start, ...v }))) }],
  });
}

function keep(app, k, v, sibling) {
  app.confirm({
    title: `Keep only ${sibling.toLowerCase()}?`,
    body: h("p", null, "The key's other values are deleted. This cannot be undone."),
    actions: [{ text: "Keep it", run: () => apply(app, "The siblings are resolved.", () => writeKey(k, v.data)) }],
  });
}

function remove(app, k) {
  app.confirm({
    title: `Delete ${keyLabel(k)}?`,
    body: h("p", null, `The key is deleted from bucket ${k.bucket}. This cannot be undone.`),
    actions: [{ text: "Delete", kind: "danger", run: () => apply(app, "The key is deleted.", () => deleteKey(k)) }],
  });
}
