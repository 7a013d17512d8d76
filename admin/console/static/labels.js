// The labels of a run, as text: NAME=VALUE, with spaces between several. The search reads what the pages show.

import { h } from "./dom.js";
import { link } from "./parts.js";

const unseen = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;
const escaped = (character) => character.split("").map((unit) => "\\u" + unit.charCodeAt(0).toString(16).padStart(4, "0")).join("");

/** word quotes a text that could pass for more than that. Labels often hold what end users have typed. */
const word = (text) => (/[\s="\p{Cc}\p{Cf}]/u.test(text) ? JSON.stringify(text).replace(unseen, escaped) : text);

/** labelLinks shows labels, each as a link to the runs that have it. */
export function labelLinks(service, labels) {
  const texts = Object.entries(labels ?? {}).map(([name, value]) => word(name) + "=" + word(value));
  return texts.length > 0 && h("span", { class: "tags labels" }, texts.map((text) => h("a", { class: "mono", href: link("runs", { service, labels: text }) }, text)));
}

// A value without quotes may have spaces, and ends before the next NAME=.
const quoted = String.raw`"(?:[^"\\]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*"`;
const nextLabel = new RegExp(String.raw`^(${quoted}|[^="]+)=(${quoted}|[^\s"].*?)(?:\s+(?=(?:${quoted}|[^\s="]+)=)|$)`, "s");
const unquoted = (text) => (text.startsWith('"') ? JSON.parse(text) : text);

/** parseLabels throws unless it understands all of the text, since a search must not select more than was asked for. */
export function parseLabels(text) {
  const labels = new Map();
  for (let rest = text.trim(); rest;) {
    const [all, name, value] = rest.match(nextLabel) ?? [];
    if (!all) throw new Error("write each label as NAME=VALUE, such as customer=acme");
    if (labels.has(unquoted(name))) throw new Error(`the label ${name} comes twice, and a run has one value for each name`);
    labels.set(unquoted(name), unquoted(value));
    rest = rest.slice(all.length);
  }
  return Object.fromEntries(labels);
}
