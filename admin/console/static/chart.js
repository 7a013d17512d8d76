// Line charts in SVG. The lines stretch with the page; their labels are HTML and do not.
// All charts share one time span, {from, to, step}, and one cursor.

import { h } from "./dom.js";
import { time } from "./format.js";
import { segmented } from "./parts.js";

const width = 600;
const height = 130;
const dashes = ["none", "7 5", "1 5"]; // tell lines of the same colour apart

export const within = (points, span) => points.filter((p) => p.at >= span.from && p.at <= span.to);

/** valueAt is the value nearest to a time; undefined if there is none within a step. */
export function valueAt(points, at, step) {
  const distance = (p) => Math.abs(p.at - at);
  return points.filter((p) => distance(p) <= step).sort((a, b) => distance(a) - distance(b))[0]?.value;
}

const xOf = (at, span) => (((at - span.from) / (span.to - span.from)) * width).toFixed(1);

/** line is the path through points, broken where samples are missing. A lone sample is a dot. */
function line(points, span, top) {
  return points.map((p, i) => {
    const xy = xOf(p.at, span) + "," + (height - 1 - (p.value / top) * (height - 2)).toFixed(1);
    return i > 0 && p.at - points[i - 1].at <= 1.5 * span.step ? "L" + xy : `M${xy}h0`;
  }).join("");
}

const canvas = { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" };

/** sparkline is a small chart without labels. */
export function sparkline(points, span) {
  const shown = within(points, span);
  const top = Math.max(0, ...shown.map((p) => p.value)) || 1;
  return h("svg", { ...canvas, class: "spark" }, h("path", { class: "line", d: line(shown, span, top) }));
}

/** roundUp returns the next round number whose half is round too. */
function roundUp(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return [1, 2, 4, 6, 8, 10].find((f) => n <= f * power * 1.000001) * power;
}

/** spanPicker sets the span of all charts on all pages. */
export function spanPicker(app) {
  return segmented("Time span", [[5, "5 min"], [15, "15 min"], [60, "1 hour"], [0, "Fit"]], app.minutes, (minutes) => {
    app.minutes = minutes;
    app.go({ span: minutes || null });
  });
}

/** chart draws series of {name, points, color, href}. unit formats a value; the axis reaches atLeast. */
export function chart(app, series, { title, about, unit, atLeast }) {
  const { span } = app;
  const lines = series.map((s, i) => ({
    ...s, points: within(s.points, span), value: unit(valueAt(s.points, app.cursor ?? span.to, span.step)),
    style: { "--c": s.color, "stroke-dasharray": dashes[series.slice(0, i).filter((x) => x.color === s.color).length % dashes.length] },
  }));
  const top = roundUp(Math.max(atLeast, ...lines.flatMap((s) => s.points.map((p) => p.value))));
  const x = app.cursor && xOf(Math.max(app.cursor, span.from), span);
  return h("figure", { class: "card chart", key: title },
    h("figcaption", null, h("h2", null, title), h("p", { class: "muted" }, about)),
    h("div", { class: "plot" },
      h("div", { class: "plot-scale", "aria-hidden": "true" }, [1, 0.5, 0].map((f) => h("span", null, unit(top * f)))),
      h("div", { class: "plot-area", role: "img", "aria-label": [title, ...lines.map((s) => `${s.name} ${s.value}`)].join(", "), ...cursor(app, span) },
        h("svg", canvas,
          [1, height / 2, height - 1].map((y) => h("line", { class: "grid-line", x1: 0, x2: width, y1: y, y2: y })),
          lines.map((s) => h("path", { class: "line", style: s.style, d: line(s.points, span, top) })),
          x && h("line", { class: "cursor-line", x1: x, x2: x, y1: 0, y2: height })),
        lines.every((s) => s.points.length === 0) && h("p", { class: "plot-empty muted" }, "No samples in this span."))),
    h("div", { class: "plot-times muted" }, h("span", null, time(span.from)), h("b", null, app.cursor && time(app.cursor)), h("span", null, time(span.to))),
    h("ul", { class: "legend" }, lines.map((s) => h("li", { key: s.name },
      h("svg", { class: "line-key", "aria-hidden": "true" }, h("path", { class: "line", style: s.style, d: "M1,2h18" })),
      s.href ? h("a", { href: s.href }, s.name) : s.name, h("b", null, s.value)))));
}

/** cursor returns the attributes that let the pointer and the arrow keys move the cursor. */
function cursor(app, { from, to, step }) {
  const set = (at) => {
    app.cursor = at && Math.max(from, Math.min(to, Math.round(at / step) * step));
    app.update();
  };
  return {
    tabindex: 0,
    onPointermove: (e) => set(from + (e.offsetX / e.currentTarget.clientWidth) * (to - from)),
    onPointerleave: () => set(null),
    onBlur: () => set(null),
    onKeydown: (e) => {
      const by = { ArrowLeft: -step, ArrowRight: step }[e.key];
      if (by) set((app.cursor ?? to) + by);
    },
  };
}

/** bar shows a share from 0 to 1. */
export function bar(share, label, color) {
  const f = Math.max(0, Math.min(1, share || 0));
  return h("span", { class: "bar", role: "progressbar", "aria-label": label, "aria-valuenow": Math.round(f * 100), "aria-valuemin": 0, "aria-valuemax": 100 },
    h("span", { style: { width: (f * 100).toFixed(1) + "%", ...(color && { background: color }) } }));
}
