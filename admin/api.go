package admin

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin/console"
	"github.com/ringcore/ringcore/admin/internal/profiles"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
)

// Options of a Handler.
type Options struct {
	// Auth checks the callers' credentials and rights; everything is allowed if nil.
	Auth *auth.Guard

	// Pprof serves /debug/pprof without credentials. Set it only if the listener is bound to loopback.
	Pprof  bool
	Logger *slog.Logger // slog.Default() if nil

	// Loopback rejects requests whose Host is not this machine. Set it if the listener is bound to
	// loopback.
	Loopback bool
	// Hosts lists the host names allowed for plain HTTP, besides localhost. Advertised is allowed
	// too, but setting it does not exclude other names.
	Hosts      []string
	Advertised string

	Gateway  Gateway         // calls the methods of services
	Services ServiceOperator // reports on services; may be nil
	Watch    WatchFunc       // serves /v1/watch; nil without the key/value service
	Tracer   wire.Tracer     // traces requests; none if nil

	Budget *memory.Budget // memory for request bodies and large responses; no limit if nil
}

// api holds the handlers. Its only mutable state is metrics, log-ins and the stream limiter.
type api struct {
	Options
	node    Node
	can     abilities
	log     *slog.Logger // Logger, or the default
	metrics *metrics
	limits  *httpguard.Guard
	streams *streamSet // limits open event streams
	index   string
	console *console.Console
	kv      http.Handler // nil if there is no key/value service

	door    *publicDoor // nil unless this api is for end users
	mount   *mount      // nil unless this api is for operators, in a program's server
	origins *http.CrossOriginProtection
	logins  logins
	told    toldSizes
}

// route is one line of the routing table.
type route struct {
	method, path string
	about        string // for the index page; empty: not listed
	handle       http.HandlerFunc
}

// Handler makes the HTTP API of n, with kv, if not nil, mounted at /v1/kv/ and
// /v1/ping. It checks origins for all and caps the bodies of its own routes; kv
// caps its own. If n comes from ringcore.Node.Admin, the services, logger, tracer and
// budget that opts leaves nil are those of that node. The handler works behind [http.StripPrefix].
//
// It admits everybody as an administrator unless opts.Auth is set. For your own server, prefer
// ringcore.Node.AdminHandler, which requires a login.
func Handler(n Node, kv http.Handler, opts Options) http.Handler {
	opts = opts.completedBy(n, kv != nil)
	a := &api{
		node: n, log: cmp.Or(opts.Logger, slog.Default()), kv: kv, metrics: newMetrics(n), streams: newStreamSet(), console: console.New(),
		origins: http.NewCrossOriginProtection(), Options: opts, can: abilitiesOf(n, opts.Services),
	}
	a.limits = httpguard.New(httpguard.ProcessSizes(), a.Budget, a.log)
	a.streams.limits = a.limits
	a.metrics.reporter = a.can.findingsReporter
	return nodeHandler{a.limits.Node.Handler(rooted(a.guard(a.newMux()))), a}
}

// newMux returns all routes, and lists them in a.index.
func (a *api) newMux() *http.ServeMux {
	routes := a.routes()
	for i := range routes {
		if r := &routes[i]; r.path != console.Prefix && r.handle != nil {
			r.handle = checked(r.method+" "+r.path, r.handle)
		}
	}
	if a.kv != nil {
		routes = append(routes, kvRoutes(a.kv)...)
	}
	hasProfiles := a.Pprof || a.Auth != nil
	if hasProfiles && a.mount == nil { // a program decides itself whether its server shows its memory
		for _, r := range pprofRoutes() {
			r.handle = a.localOrUser(r.handle)
			routes = append(routes, r)
		}
	}
	mux := http.NewServeMux()
	for _, r := range routes {
		if r.handle != nil {
			mux.HandleFunc(strings.TrimSpace(r.method+" "+r.path), r.handle)
		}
	}
	a.index = indexPage(a.node.Name(), routes)
	return mux
}

// routes is the table of everything that does not depend on an option.
func (a *api) routes() []route {
	routes := []route{
		{"GET", "/{$}", "the web console; a list of routes for clients that do not accept HTML", a.getIndex},
		{"GET", console.Prefix, "", a.getConsole},
		{"GET", "/livez", "200 while the process answers", a.getLive},
		{"GET", "/readyz", "200 if this node serves, else 503 with the reasons", a.getReady},
		{"GET", "/metrics", "Prometheus metrics", a.metrics.handler(a.log).ServeHTTP},
		{"GET", "/v1/openapi.json", "the description of this API", a.getOpenAPI},
		{"GET", "/v1/ring", "who holds which partition; the ETag is the epoch", a.getRing},
		{"GET", "/v1/members", "the cluster's members", answer(a.getMembers)},
		{"GET", "/v1/services", "the services and their replica counts", answer(a.getServices)},
		{"GET", "/v1/capabilities", "the capabilities in use, and which members hold them back", answer(a.getCapabilities)},
		{"GET", "/v1/capabilities/stored", "counts the runs and calls that an older release cannot handle; it reads them all", answer(a.getStoredWork)},
		{"GET", "/v1/transfers", "partitions on the move, what waits, what has ended", answer(a.getTransfers)},
		{"GET", "/v1/transfers/limits", "concurrency and rate limits", answer(a.getLimits)},
		{"POST", "/v1/transfers/limits", `{"in":4,"out":4,"pair":2,"bytes_in":-1,"bytes_out":20000000,"node":"n2"}: changes those that are named`, accept(a.postLimits)},
		{"POST", "/v1/transfers/abort", `{"session":"…"}: aborts a transfer, which is then retried`, accept(a.postAbort)},
		{"GET", "/v1/cluster/status", "health, transfers and what is blocked", answer(a.getStatus)},
		{"GET", "/v1/cluster/losses", "the partitions that wait because too many of their replicas have lost their records", answer(a.getLosses)},
		{"POST", "/v1/cluster/accept-loss", `{"id":"…"}: those partitions go on without the lost records`, accept(a.postAcceptLoss)},
		{"POST", "/v1/repair", `{"partition":12}, {"node":"n2"} or {}: every record is compared on all replicas`, a.postRepair},
		{"GET", "/v1/repairs", "what repairs have found, and when partitions were compared", answer(a.getRepairs)},
		{"GET", "/v1/preflist", "?bucket=B&key=K&n=3: the preference list of a key", answer(a.getPreflist)},
		{"GET", "/v1/events", "server-sent events: ring, member, transfer, progress", a.getEvents},
		{"GET", "/v1/logs", "server-sent events: this node's log, the latest entries first", a.getLogs},
		{"GET", "/v1/watch", "?bucket=B&prefix=P: server-sent events: the changes of an exact bucket", a.getWatch},
		{"GET", "/v1/buckets", "the buckets with properties of their own", answer(a.getBuckets)},
		{"GET", "/v1/buckets/{bucket}", "the bucket's properties", answer(a.getBucket)},
		{"PUT", "/v1/buckets/{bucket}", `{"siblings":true,"w":"all"}: changes those that are named`, accept(a.putBucket)},
		{"GET", "/v1/buckets/{$}", "", a.slashBucket(answer(a.getBucket))},
		{"PUT", "/v1/buckets/{$}", "", a.slashBucket(accept(a.putBucket))},
		{"POST", "/v1/cluster/init", "creates the cluster that this node and its seeds are waiting for; on a member it does nothing", a.postInit},
		{"POST", "/v1/cluster/join", `{"seed":"host:port"}: this node joins that cluster; staged, unless "commit":true`, accept(a.postJoin)},
		{"POST", "/v1/node/drain", "this node hands leadership and coordination over, and waits for its running tasks, before a stop", a.postDrain(true)},
		{"POST", "/v1/node/resume", "ends this node's drain", a.postDrain(false)},
	}
	return slices.Concat(routes, a.planRoutes(), a.insightRoutes(), a.observerRoutes(), a.backupRoutes(), a.standbyRoutes(), a.userRoutes(), a.serviceRoutes(), a.activityRoutes(), a.brakeRoutes(),
		a.workRoutes())
}

// kvMount is where package kv serves keys and buckets.
const kvMount = "/v1/kv/"

// kvRoutes mounts kv. The lines without a handler are for the index page.
func kvRoutes(kv http.Handler) []route {
	return []route{
		{"", kvMount, "", kv.ServeHTTP},
		{"GET", "/v1/ping", "?key=K: which vnode answers", kv.ServeHTTP},
		{"POST", "/v1/import", "?bucket=B: puts the lines of an export, 8 MiB at most", kv.ServeHTTP},
		{"PUT", "/v1/kv/{bucket}/{key}", "the body is the value", nil},
		{"GET", "/v1/kv/{bucket}/{key}", "the value; 404 when missing", nil},
		{"DELETE", "/v1/kv/{bucket}/{key}", "deletes the key and returns the old value", nil},
		{"GET", "/v1/kv/{bucket}?list=keys", "every key, or list=values, a line each", nil},
		{"DELETE", "/v1/kv/{bucket}", "clears the bucket", nil},
	}
}

// pprofRoutes returns the profiling routes. profiles.Named serves the profiles not listed here.
func pprofRoutes() []route {
	return []route{
		{"GET", "/debug/pprof/", "profiles", profiles.Named},
		{"GET", "/debug/pprof/cmdline", "", profiles.CommandLine},
		{"GET", "/debug/pprof/profile", "", profiles.CPU},
		{"GET", "/debug/pprof/symbol", "", profiles.Symbols},
		{"GET", "/debug/pprof/trace", "", profiles.Trace},
	}
}

// indexPage lists the routes that have a description.
func indexPage(node string, routes []route) string {
	var b strings.Builder
	fmt.Fprintf(&b, "ringcore node %s\n\n", node)
	for _, r := range routes {
		if r.about != "" {
			fmt.Fprintf(&b, "%-6s  %-28s  %s\n", r.method, r.path, r.about)
		}
	}
	return b.String()
}
