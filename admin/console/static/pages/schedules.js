// The schedules of a service's workflows, with their last and next runs.

import { h } from "../dom.js";
import { count, dateTime } from "../format.js";
import { badge, card, link, loaded, table } from "../parts.js";

const method = "workflow.schedules";
const key = "workflow.schedules";

export const listsSchedules = (api) => api?.methods.some((m) => m.name === method);

export const schedulesSource = (service) => ({ name: "schedules", path: `/v1/services/${service}/${method}/${key}`, every: 5000 });

export function schedules(app, service) {
  const columns = [{ title: "Schedule" }, { title: "Cron" }, { title: "Last run" }, { title: "Next run" }, { title: "Started", num: true }, { title: "Without a run" }];
  const row = (s) => ({ key: s.name, cells: [
    withNote(s.name, s.workflow), withNote(h("code", null, s.cron), s.zone),
    s.last_key ? h("a", { href: link("run", { service, key: s.last_key }) }, dateTime(s.last)) : "none yet",
    withNote(dateTime(s.next), s.note), count(s.started), skips(s),
  ] });
  return loaded(app, "schedules", "The schedules", (all) => all.length > 0 && card("Schedules", null, table("Schedules", columns, all.map(row), { cards: true })));
}

const withNote = (content, note) => h("span", { class: "call" }, h("span", null, content), h("small", { class: "muted" }, note));

function skips(s) {
  if (!s.last_skip) return "–";
  const badges = ["skipped", "missed", "refused"].filter((kind) => s[kind] > 0).map((kind) => badge("warn", `${count(s[kind])} ${kind}`));
  return withNote(h("span", { class: "tags" }, badges), `${dateTime(s.last_skip)}: ${s.skip_reason}`);
}
