// What a key of a service stores: its state and its maps, as they are on disk.

import { query } from "../api.js";
import { h } from "../dom.js";
import { bytes } from "../format.js";
import { button, card, empty, field, loaded, table } from "../parts.js";
import { formatsOf, fromBase64, label, show, utf8 } from "../value.js";

const bytesOf = (stored) => (stored.encoding === "base64" ? fromBase64 : utf8)(stored.data);

/** storedSource is the document of the key in the page's address. */
export function storedSource(app, service) {
  const { key, bucket, cursor } = Object.fromEntries(app.params);
  return { name: "stored", path: `/v1/state/${service}` + query({ key, bucket, cursor }), every: 3000 };
}

export function stored(app) {
  const bucket = field("Bucket", h("input", {
    name: "bucket", value: app.params.get("bucket") ?? "", placeholder: "none", autocomplete: "off", spellcheck: "false",
    onChange: (e) => app.go({ bucket: e.target.value, cursor: null }),
  }));
  return card("State and maps", bucket, loaded(app, "stored", "What the key stores", (view) => h("div", { class: "halves halves-wide" },
    h("div", { class: "value stored-state" }, h("h3", null, "State"), view.state ? state(view.state) : empty("The key has no state.")),
    h("div", { class: "stored-maps" }, maps(app, view)))));
}

/** state indents JSON, also after the "v2:" of a versioned value. */
function state(value) {
  const data = bytesOf(value);
  const version = /^v\d+:(?=[[{])/.exec(value.data)?.[0] ?? "";
  const rest = data.subarray(version.length);
  return [h("pre", { tabindex: 0 }, version + show(rest, formatsOf(rest)[0])), h("small", { class: "muted" }, size(value, data))];
}

const size = (value, data) => (data.length < value.size ? `the first ${bytes(data.length)} of ` : "") + bytes(value.size);

function maps(app, view) {
  const turn = (text, cursor) => button(text, () => app.go({ cursor }), "small");
  const paged = app.params.has("cursor");
  return [
    paged && turn("Back to the first entries", null),
    view.maps.length === 0 && !view.next && empty(paged ? "There are no more entries." : "The key has no maps."),
    view.maps.map((m) => {
      const title = "Map " + label(bytesOf(m.name));
      return h("div", { key: title, class: "value" }, h("h3", null, title),
        table(title, [{ title: "Entry" }, { title: "Value" }, { title: "Size", num: true }], m.entries.map(entry), { cards: true }),
        m.next && turn("Next entries", m.next));
    }),
    view.next && turn("Next maps", view.next),
  ];
}

function entry({ key, value }) {
  const data = bytesOf(value);
  const code = (b) => h("code", { class: "call" }, label(b));
  return { cells: [code(bytesOf(key)), code(data), size(value, data)] };
}
