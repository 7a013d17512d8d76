// The schedules of a service's workflows, with their recent due times.

import { h } from "../dom.js";
import { capital, count, zonedTime } from "../format.js";
import { badge, card, link, loaded, notice, pairs, table, truncated } from "../parts.js";
import { pathOf } from "../workflows.js";

const colours = { starting: "info", running: "info", completed: "ok", failed: "bad", refused: "bad", skipped: "warn", missed: "warn" };
const withoutRun = ["skipped", "missed", "refused"];

export const schedulesSource = (service) => ({ name: "schedules", path: pathOf(service, "workflow.schedules", "workflow.schedules"), every: 5000 });

export const scheduleWarnings = (app) => app.source.data("schedules")?.map((s) => s.warning && notice("warn", capital(s.warning)));

export const schedules = (app, service) => loaded(app, "schedules", "The schedules", (all) => all.map((s) => schedule(app, service, s)));

function schedule(app, service, s) {
  const recent = s.recent ?? (s.last_key ? [{ due: s.last, key: s.last_key, outcome: "unknown" }] : []); // an older node lists none
  const row = (d) => ({ key: d.key, cells: [
    h("time", null, withoutRun.includes(d.outcome) ? zonedTime(d.due) : h("a", { href: link("run", { service, key: d.key }) }, zonedTime(d.due))),
    badge(colours[d.outcome] ?? "none", d.outcome), h("span", { class: "call" }, d.reason ?? "–"),
  ] });
  const dueTimes = (list) => table("Due times of " + s.name, [{ title: "Due time" }, { title: "Outcome" }, { title: "Reason" }], list.map(row), { cards: true });
  return card("Schedule " + s.name, s.warning && badge("warn", "behind"),
    s.note && notice("info", capital(s.note)),
    h("div", { class: "halves halves-wide schedule" },
      pairs([
        ["Workflow", s.workflow], ["Cron", [h("code", null, s.cron), " in ", s.zone]], ["Next run", zonedTime(s.next)],
        ["Last success", s.last_success ? zonedTime(s.last_success) : "none recorded"],
        ["Due times", ["started", ...withoutRun.filter((kind) => s[kind] > 0)].map((kind) => `${count(s[kind])} ${kind}`).join(", ")],
      ]),
      h("div", null, recent.length > 0 && truncated(app, `schedule ${service} ${s.name}`, recent, 5, dueTimes))));
}
