// The ring unrolled: a row for each node, a column for each partition. Unlike colours, rows
// stay readable with any number of nodes.

import { members, outage } from "./cluster.js";
import { h } from "./dom.js";
import { nodeTag } from "./parts.js";
import { planned } from "./ringview.js";

/** lanes takes the options of ringView. */
export function lanes(app, ring, o) {
  const q = ring.partitions;
  const out = outage(app.source.data("status"));
  const shown = [...ring.owners.keys()].filter((p) => !o.hidden?.(p));
  const cells = (kind, list, y = 0) => h("path", { class: kind, d: list.map((p) => `M${p},${y}h.85V${10 - y}h-.85z`).join("") });
  const onClick = (e) => o.onSelect(Math.min(q - 1, Math.floor((e.offsetX / e.currentTarget.clientWidth) * q)));
  const lane = (m) => {
    const held = shown.filter((p) => ring.owners[p].includes(m.name));
    return h("li", { key: m.name, class: m.up ? null : "lane-down", style: { "--c": app.color(m.name) } }, nodeTag(app, m.name),
      h("svg", { viewBox: `0 0 ${q} 10`, preserveAspectRatio: "none", "aria-hidden": "true", onClick },
        cells("lane-held", held.filter((p) => !out(m.name, p))), cells("lane-out", held.filter((p) => out(m.name, p))),
        cells("lane-held", planned(ring, m.name).filter((p) => !o.hidden?.(p)), 4),
        o.selected !== null && cells("lane-chosen", [o.selected], -3)),
      h("span", { class: "muted num" }, held.length));
  };
  return h("ul", { class: "lanes" }, members(app).map(lane),
    h("li", { "aria-hidden": "true" }, h("span"), h("span", { class: "lane-axis muted" }, Array.from({ length: 8 }, (_, i) => h("span", null, (i * q) / 8)))));
}
