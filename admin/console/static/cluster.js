// Facts that pages derive from the cluster's status and the user's session.

import { natural, plural } from "./format.js";

const palette = 8; // --n0 to --n7 in style.css

export const members = (app) => app.source.data("status")?.members ?? [];
export const member = (app, name) => members(app).find((m) => m.name === name);
export const isDown = (app, name) => member(app, name)?.up === false;

/** crowded reports whether there are more nodes than colours. */
export const crowded = (app) => members(app).length > palette;

/**
 * colorsOf maps names to colours. A node's id picks its colour, or the next free one, so all
 * consoles agree. Colours repeat only when all are in use.
 */
export function colorsOf(list) {
  const taken = new Set();
  return new Map(list.toSorted((a, b) => natural(a.name, b.name)).map((m) => {
    if (taken.size === palette) taken.clear();
    let i = Number.parseInt(m.id.slice(-4), 16) % palette;
    while (taken.has(i)) i = (i + 1) % palette;
    taken.add(i);
    return [m.name, `var(--n${i})`];
  }));
}

/** worstFirst orders the members: down, named by a health cause, changing, then by size. */
export function worstFirst(status) {
  const rank = (m) => (!m.up ? 2 : status.causes.some((c) => c.node === m.name) || m.draining ? 1 : 0);
  const change = (m) => Math.abs(m.pending_slots - m.slots);
  return status.members.toSorted((a, b) => rank(b) - rank(a) || change(b) - change(a) || b.slots - a.slots);
}

/** outage returns a function that reports whether a node's replica of a partition serves no reads. */
export function outage(status) {
  const down = new Set(status?.members.filter((m) => !m.up).map((m) => m.name));
  const unread = new Set(status?.slots.filter((s) => !s.added).flatMap((s) => s.partitions.map((p) => `${p} ${s.node}`)));
  return (node, p) => down.has(node) || unread.has(`${p} ${node}`);
}

/** replicasKept is how many of the wanted replicas there are, which too few nodes cannot all hold: "1 of 3". */
export function replicasKept(app, wanted) {
  const nodes = members(app).filter((m) => m.slots > 0).length;
  return nodes > 0 && nodes < wanted ? `${nodes} of ${wanted}` : String(wanted);
}

/** replicasEach says how many replicas the partitions of a ring have now. */
export const replicasEach = (ring) => plural(Math.min(...ring.owners.map((list) => list.length)), "replica") + " each";

/** hasKV reports whether the cluster runs the key/value service; true while that is not known. */
export const hasKV = (app) => app.source.data("services")?.some((s) => s.name === "kv") ?? true;

const roles = ["read", "write", "admin"];

/**
 * may reports whether the user has a role for a bucket or, without one, for the whole cluster.
 * It only decides which controls are shown: the node checks every request.
 */
export function may({ session: s }, role, bucket) {
  if (!s) return true;
  const everywhere = s.buckets.length + s.services.length === 0;
  const here = bucket !== undefined && (s.buckets.includes(bucket) || s.services.includes("kv"));
  return roles.indexOf(s.role) >= roles.indexOf(role) && (everywhere || here);
}

/** mayUse is may for all of a service. */
export const mayUse = (app, role, service) => may(app, role) || (roles.indexOf(app.session.role) >= roles.indexOf(role) && app.session.services.includes(service));
