// The workers that run a service's remote tasks, and the tasks that wait for one.

import { h } from "../dom.js";
import { ago, count, dateTime } from "../format.js";
import { card, empty, notice, table, truncated } from "../parts.js";

const maxShown = 20; // rows of each table, until the reader asks for all

const namesShown = 5; // of a worker's tasks, and of its queues

function names(list) {
  if (!list?.length) return "–";
  const rest = list.slice(namesShown);
  const shown = list.slice(0, namesShown).map((name) => h("code", { key: name }, name));
  if (rest.length > 0) shown.push(h("span", { key: "", title: rest.join(", ") }, `and ${count(rest.length)} more`));
  return h("span", { class: "tags" }, shown);
}

const when = (at) => h("span", { title: dateTime(at) }, ago(at));

function workerTable(list) {
  const columns = [{ title: "Worker" }, { title: "Tasks" }, { title: "Queues" }, { title: "Running", num: true }, { title: "Last seen" }];
  const row = (w) => ({ key: w.name, cells: [
    h("span", { title: w.address }, w.name), names(w.tasks), names(w.queues), count(w.running) + (w.slots ? " of " + count(w.slots) : ""), when(w.last_seen),
  ] });
  return table("Workers", columns, list.map(row), { cards: true });
}

function unservedTable(list) {
  const columns = [{ title: "Task" }, { title: "Queue" }, { title: "Waiting", num: true }, { title: "Since" }];
  const row = (u) => ({ key: JSON.stringify([u.task, u.queue]), cells: [names([u.task]), names(u.queue && [u.queue]), count(u.waiting), when(u.since)] });
  return table("Tasks without a worker", columns, list.map(row), { cards: true });
}

/** workers is a card for a service's activity. There is none unless the service has a worker, or a task waits for one. */
export function workers(app, { workers = [], unserved = [] }) {
  return workers.length + unserved.length > 0 && card("Workers", null,
    workers.length === 0 ? empty("No worker has asked for a task in the last minute.") : truncated(app, "workers", workers, maxShown, workerTable),
    unserved.length > 0 && [notice("warn", "No worker asks for these tasks."), truncated(app, "unserved", unserved, maxShown, unservedTable)]);
}
