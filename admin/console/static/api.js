// What the console knows of the node, and how it asks. Everything goes through the HTTP
// API that others use too.

/** root is the URL of the API, without a trailing slash. A program may serve it under a path prefix. */
export const root = new URL("..", import.meta.url).href.slice(0, -1);

/** Problem is an answer that says no, with the API's code and hint. */
export class Problem extends Error {
  constructor(doc, status) {
    super(doc.detail || doc.title || "the node answered " + status);
    this.code = doc.code ?? "";
    this.hint = doc.hint ?? "";
    this.status = status;
  }
}

/** Unreached says that no answer came. */
export class Unreached extends Error {
  constructor() {
    super("the node does not answer");
    this.code = "unreached";
    this.hint = "Is it running? The page tries again by itself.";
  }
}

/** send returns the response if it is a success or its status is in accept, and throws otherwise. */
export async function send(method, path, { headers, body, accept = [] } = {}) {
  const redirect = path === documents.status.path ? "manual" : "follow"; // only a program's log-in redirects that
  if (method === "POST") headers = { "Content-Type": "application/json", ...headers }; // behind a proxy, this tells it from a forged form
  const res = await fetch(root + path, { method, headers, body, redirect, signal: AbortSignal.timeout(30_000), cache: "no-store" }).catch(unreached);
  const loggedOut = res.status === 401 || res.type === "opaqueredirect";
  if (loggedOut && path !== "/v1/session") location.reload(); // the session has ended: to the log-in form
  if (res.ok || accept.includes(res.status)) return res;
  throw new Problem(await res.json().catch(() => ({})), res.status);
}

function unreached() {
  throw new Unreached();
}

async function ask(method, path, body, headers = {}) {
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const res = await send(method, path, { headers, body: JSON.stringify(body) });
  if (res.status === 204) return null;
  return (res.headers.get("Content-Type")?.startsWith("text/plain") ? res.text() : res.json()).catch(unreached);
}

export const get = (path) => ask("GET", path);
export const post = (path, body) => ask("POST", path, body);
export const put = (path, body) => ask("PUT", path, body);
export const del = (path) => ask("DELETE", path);
export const logIn = (token) => ask("POST", "/v1/session", undefined, { Authorization: "Bearer " + token });

/** query writes ?a=b of what is not empty. */
export function query(params) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(params)) if (v !== "" && v !== undefined && v !== null) q.set(k, v);
  const s = q.toString();
  return s && "?" + s;
}

// The documents that pages look at, by name. One without an interval is read when it becomes
// needed, and when it is refreshed by name.
const documents = {
  status: { path: "/v1/cluster/status", every: 3000 },
  services: { path: "/v1/services", every: 10_000 },
  usage: { path: "/v1/usage" },
  ring: { path: "/v1/ring", every: 10_000 },
  plan: { path: "/v1/cluster/plan", every: 5000 },
  transfers: { path: "/v1/transfers", every: 1000 },
  load: { path: "/v1/load", every: 2000 },
  vnodes: { path: "/v1/vnodes", every: 3000 },
  repairs: { path: "/v1/repairs", every: 2000 },
  metrics: { path: "/metrics", every: 2000 },
};

// A document that scans a service's data is read again only after this many times as long as that took.
const scanPause = 10;

/** A Source keeps the documents that are needed fresh, and says when something is new. */
export class Source {
  constructor(changed) {
    this.changed = changed;
    this.docs = {}; // by name: {data, error, at}
    this.known = { ...documents }; // and those that pages have described
    this.due = {}; // by name: when to ask next
    this.asking = new Set();
    this.needed = new Set();
    this.onDocument = null; // told of each document that arrives
    setInterval(() => this.tick(), 250);
    document.addEventListener("visibilitychange", () => this.tick());
  }

  data(name) {
    return this.docs[name]?.data;
  }

  /** need sets the documents to keep fresh: names, or {name, path, every, scans, read(path)}. It skips falsy entries. */
  need(list) {
    const before = this.needed;
    this.needed = new Set();
    for (const n of list.filter(Boolean)) {
      const name = n.name ?? n;
      const replaced = n.path && n.path !== this.known[name]?.path;
      if (replaced) this.known[name] = n;
      if (replaced || !before.has(name)) {
        const fresh = !replaced && Date.now() - this.docs[name]?.at < this.known[name].every;
        if (!fresh) delete this.docs[name]; // what an earlier visit read must not pass for current
        this.due[name] = 0;
      }
      this.needed.add(name);
    }
    this.tick();
  }

  /** refresh reads the named documents again or, without names, all that are polled. */
  refresh(...names) {
    for (const name of names.length ? names : [...this.needed].filter((n) => this.known[n].every)) this.due[name] = 0;
    this.tick();
  }

  tick() {
    if (document.hidden) return;
    const now = Date.now();
    for (const name of this.needed) {
      if (!this.asking.has(name) && (this.due[name] ?? 0) <= now) this.fetch(name);
    }
  }

  async fetch(name) {
    const asked = this.known[name];
    const { path, every = Number.POSITIVE_INFINITY, scans, read = get } = asked;
    const began = Date.now();
    this.asking.add(name);
    this.due[name] = Number.POSITIVE_INFINITY; // refresh, meanwhile, makes it due again
    const doc = await read(path).then((data) => ({ data, error: null, at: Date.now() }), (error) => ({ ...this.docs[name], error }));
    if (asked === this.known[name]) { // else the page has moved on
      this.docs[name] = doc;
      if (!doc.error) this.onDocument?.(name, doc.data);
    }
    this.asking.delete(name);
    this.due[name] = Math.min(this.due[name], Date.now() + Math.max(every, scans ? scanPause * (Date.now() - began) : 0));
    this.changed();
  }
}

/**
 * A Stream follows server-sent events, comes back by itself, and says if it is away. It lets
 * go while nobody sees the page: browsers keep six connections to an address for all pages.
 */
export class Stream {
  constructor(path, types, on) {
    this.path = path;
    this.types = types;
    this.on = on; // {event(type, data), open(), lost()}
    this.seen = () => (document.hidden ? this.disconnect() : this.connect());
    document.addEventListener("visibilitychange", this.seen);
    this.seen();
  }

  connect() {
    this.disconnect();
    const es = new EventSource(root + this.path);
    this.es = es;
    es.onopen = () => this.on.open?.();
    es.onerror = () => {
      this.on.lost?.();
      if (es.readyState === EventSource.CLOSED && this.es === es) {
        this.again = setTimeout(this.seen, 2000); // the node said no: it may say yes later
      }
    };
    for (const type of this.types) {
      es.addEventListener(type, (e) => {
        try {
          this.on.event(type, JSON.parse(e.data));
        } catch { /* no JSON: of another version; the documents tell */ }
      });
    }
  }

  disconnect() {
    clearTimeout(this.again);
    this.es?.close();
    this.es = null;
  }

  close() {
    document.removeEventListener("visibilitychange", this.seen);
    this.disconnect();
  }
}
