// The form that sends a signal to a run.

import { send } from "../api.js";
import { h } from "../dom.js";
import { card, field } from "../parts.js";
import { pathOf } from "../workflows.js";

const newID = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/** signalForm offers first the signal that the run waits for. */
export function signalForm(app, service, key, run) {
  const open = (run.steps ?? []).filter((s) => s.kind === "signal" && !s.ended).map((s) => s.name);
  const api = app.source.data("api");
  const isInternal = (name) => api?.methods.some((m) => m.kind === "command" && m.name === name && m.internal);
  const names = [...new Set([...open, ...run.signals ?? []])].filter((name) => !isInternal(name));
  if (names.length === 0 || !api) return null;
  const of = pathOf(service, "signal", key);
  if (app.local.signal?.of !== of) app.local.signal = { of, name: names[0], id: newID() };
  const state = app.local.signal;
  const example = api.methods.find((m) => m.kind === "command" && m.name === state.name)?.args;
  const onSubmit = async (e) => {
    e.preventDefault();
    // The value goes as it was typed, which keeps large numbers exact. A repeat after an error is not a second signal.
    const request = { body: e.target.elements.value.value, headers: { "Idempotency-Key": state.id } };
    const sent = await app.act(`The signal ${state.name} was sent.`, () => send("POST", pathOf(service, state.name, key), request));
    if (sent) state.id = newID();
  };
  const onChange = (e) => {
    Object.assign(state, { name: e.target.value, id: newID() });
    app.update();
  };
  const ignoreDoubleClick = (e) => e.detail > 1 && e.preventDefault();
  return card("Send a signal", null, h("form", { key: of, class: "stack", onSubmit },
    field("Signal", h("select", { name: "signal", value: state.name, onChange }, names.map((name) => h("option", { key: name, value: name }, name, open.includes(name) && " (awaited)")))),
    field("Value, as JSON", h("textarea", { key: state.name, name: "value", rows: 3, value: JSON.stringify(example ?? null, null, 2), spellcheck: "false" })),
    h("div", null, h("button", { class: "button primary", onClick: ignoreDoubleClick }, "Send the signal"))));
}
