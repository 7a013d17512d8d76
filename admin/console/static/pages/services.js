// Services: those of the cluster, each with a link to its own page.

import { replicasKept } from "../cluster.js";
import { h } from "../dom.js";
import { listed } from "../format.js";
import { badge, card, link, loaded, table } from "../parts.js";

export default {
  title: "Services",
  shortcut: "s",
  about: "What runs on the vnodes.",

  view: (app) => loaded(app, "services", "The services", (all) => card("Services", null,
    table("Services", [{ title: "Service" }, { title: "Replicas", num: true }, { title: "State" }], all.map((s) => ({ key: s.name, cells: [
      s.removed ? s.name : h("a", { href: s.name === "kv" ? link("data") : link("service", { name: s.name }) }, s.name), s.removed ? "–" : replicasKept(app, s.replicas), state(s),
    ] })), { cards: true }))),
};

function state(s) {
  if (s.removed) return badge("info", "removed");
  if (s.missing_on) return badge(s.unserved ? "bad" : "warn", "not on " + listed(s.missing_on));
  return s.waiting_for ? badge("info", "waits for " + listed(s.waiting_for)) : badge("ok", "on all members");
}
