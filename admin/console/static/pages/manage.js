// What can be done with one member: a choice, then a question. All but draining is staged.

import { post } from "../api.js";
import { h } from "../dom.js";
import { button, nodeTag, notice } from "../parts.js";

export const nodePath = (m) => "/v1/nodes/" + encodeURIComponent(m.name);

/** staged goes to the plan, and returns the message for a change's answer. */
function staged(answer) {
  location.hash = "#/members";
  window.scrollTo(0, 0);
  return answer.staged ? "Staged. Review the plan and commit it." : "Done.";
}

/** manage shows a member and what can be done with it. */
export function manage(app, m) {
  const others = (app.source.data("status")?.members ?? []).filter((x) => x.name !== m.name);
  const choices = [
    m.up && { name: "leave", text: "Leave", about: "It hands over all that it has, then stops being a member.", run: () => leave(app, m) },
    m.up && others.length > 0 && { name: "replace", text: "Replace", about: "Another member gets its slots; nothing else moves.", run: () => replace(app, m, others) },
    { name: "set", text: "Weight or zone", about: "Its share of the ring relative to others, and where it stands.", run: () => set(app, m) },
    m.up && !m.draining && { name: "drain", text: "Drain", about: "Hands leadership and coordination over before a stop. Its data stays.", run: () => drain(app, m, true) },
    m.up && m.draining && { name: "resume", text: "Resume", about: "Ends the drain.", run: () => drain(app, m, false) },
    !m.up && m.status !== "down" && { name: "down", text: "Mark as down", about: "Others stop waiting for it until it is back.", run: () => down(app, m) },
    !m.up && { name: "force-replace", text: "Force replace", about: "It is lost for good: a new node gets its slots, filled from the other replicas.", kind: "danger", run: () => forceReplace(app, m, others) },
    !m.up && { name: "force-remove", text: "Force remove", about: "It is lost for good: the other members share its slots, filled from the other replicas.", kind: "danger", run: () => force(app, m) },
  ].filter(Boolean);
  app.confirm({
    title: "Member " + m.name,
    body: h("ul", { class: "choices" }, choices.map((c) => h("li", { key: c.name }, button(c.text, c.run, c.kind ?? ""), h("span", { class: "muted" }, c.about)))),
  });
}

function leave(app, m) {
  app.confirm({
    title: `Let ${m.name} leave?`,
    body: h("p", null, nodeTag(app, m.name, null), " hands over its partitions and hints. Nothing happens until you commit the plan."),
    actions: [{ text: "Stage the leave", run: () => app.act(staged, () => post("/v1/cluster/leave", { node: m.name, commit: false })) }],
  });
}

function replace(app, m, others) {
  app.confirm({
    title: `Replace ${m.name}`,
    body: h("p", null, "The new node must be a member without partitions, as one whose join is staged is."),
    fields: [{ name: "next", label: "Who gets its slots", options: others.map((x) => x.name), value: others.find((x) => x.slots === 0)?.name ?? others[0].name }],
    actions: [{ text: "Stage the replacement", run: (v) => app.act(staged, () => post("/v1/cluster/replace", { old: m.name, new: v.next, commit: false })) }],
  });
}

function set(app, m) {
  app.confirm({
    title: `Weight and zone of ${m.name}`,
    fields: [
      { name: "weight", type: "number", min: 1, label: "Weight", value: String(m.weight), help: "A node of weight 2 gets twice the share of one of weight 1.", required: true },
      { name: "zone", label: "Zone", value: m.zone, help: "Replicas are spread over zones. Empty for none." }],
    actions: [{ text: "Stage", run: (v) => app.act(staged, async () => {
      let answer = {};
      if (+v.weight !== m.weight) answer = await post("/v1/cluster/set", { node: m.name, weight: +v.weight, commit: false });
      if (v.zone.trim() !== m.zone) answer = await post("/v1/cluster/set", { node: m.name, zone: v.zone.trim(), commit: false });
      return answer;
    }) }],
  });
}

export function drain(app, m, on) {
  const needed = app.source.data("status").needed?.some((x) => x.node === m.name);
  const [text, path] = !on ? ["Resume", "/resume"] : needed ? ["Drain anyway", "/drain?force=true"] : ["Drain", "/drain"];
  app.confirm({
    title: on ? `Drain ${m.name}?` : `Resume ${m.name}?`,
    body: [
      h("p", null, on ? "It hands over leadership and coordination, and reports itself as not ready. It keeps its data and serves as a replica."
        : "It leads, coordinates and takes clients again."),
      on && needed && notice("warn", `Stopping ${m.name} now would end a majority: requests or changes of the ring would fail until it is back.`),
      on && !needed && !app.source.data("status").healthy && notice("warn", "The cluster is not healthy. Stopping this node now may make data unavailable."),
    ],
    actions: [{ text, run: () => app.act(`${m.name} is ${on ? "drained" : "resumed"}.`, () => post(nodePath(m) + path)) }],
  });
}

function down(app, m) {
  app.confirm({
    title: `Mark ${m.name} as down?`,
    body: h("p", null, "Changes of the ring stop waiting for it. It keeps its slots and its data, and takes part again when it is back."),
    actions: [{ text: "Stage", run: () => app.act(staged, () => post("/v1/cluster/down", { node: m.name, commit: false })) }],
  });
}

const forceWarning = "What it holds is rebuilt from other replicas; what has no other copy is lost, and the plan says so first. A node that still runs may go on answering clients that it has taken with it.";

const stopped = (m) => ({ name: "stopped", type: "checkbox", required: true, label: `${m.name} is stopped, and will not be started again`, help: "Only you can know that." });

function force(app, m) {
  app.confirm({
    title: `Remove ${m.name} by force?`,
    body: h("p", null, forceWarning),
    fields: [stopped(m)],
    actions: [{ text: "Stage", kind: "danger", run: (v) => app.act(staged, () => post("/v1/cluster/force-remove", { node: m.name, stopped: v.stopped, commit: false })) }],
  });
}

function forceReplace(app, m, others) {
  const title = `Replace ${m.name} by force?`;
  const spares = others.filter((x) => x.up && x.slots + x.pending_slots === 0).map((x) => x.name);
  if (spares.length === 0) {
    app.confirm({ title, body: [
      h("p", null, "That needs a member without slots. Start a new node without --join, stage its join, and come back here:"),
      h("pre", { tabindex: 0 }, `ringcore cluster join ${others.find((x) => x.up)?.addr} --endpoint http://NEW-NODE:PORT`),
    ] });
    return;
  }
  app.confirm({
    title,
    body: h("p", null, forceWarning),
    fields: [{ name: "next", label: "Who gets its slots", options: spares, value: spares[0] }, stopped(m)],
    actions: [{ text: "Stage", kind: "danger", run: (v) => app.act(staged, () => post("/v1/cluster/force-replace", { old: m.name, new: v.next, stopped: v.stopped, commit: false })) }],
  });
}
