package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin/console"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// need is what a request for the route pattern requires. A route that is not listed
// is refused to everyone on a secure node.
func need(r *http.Request, pattern string) auth.Need {
	switch pattern {
	case "GET /livez", "GET /readyz", "GET /console/", "DELETE /v1/session":
		return auth.Public()

	case "GET /{$}":
		if console.WantsPage(r) { // it shows the log-in form
			return auth.Public()
		}
		return auth.AnyUser()

	case "", // answered 404 or 405
		"GET /v1/session", "POST /v1/session", "GET /v1/openapi.json", "GET /metrics",
		"GET /v1/ring", "GET /v1/members", "GET /v1/capabilities", "GET /v1/services", "GET /v1/events",
		"GET /v1/cluster/status", "GET /v1/cluster/plan", "GET /v1/cluster/losses", "GET /v1/load", "GET /v1/vnodes",
		"GET /v1/transfers", "GET /v1/transfers/limits", "GET /v1/repairs",
		"GET /v1/ping", "GET /v1/preflist", "GET /v1/backup", // /v1/backup has no records, and exports need it
		"GET /v1/buckets", "GET /v1/buckets/{bucket}", "GET /v1/buckets/{$}":
		return auth.AnyUser()

	case "GET /v1/cluster/events", "GET /v1/history", "GET /v1/traffic", "GET /v1/usage":
		return auth.AnyUser() // the handlers leave out what the user may not see

	case "GET /v1/standby":
		if r.URL.Query().Has("confirm") { // it writes to raft's log
			return auth.ClusterAdmin()
		}
		return auth.AnyUser()

	case kvMount:
		p, err := request.ParseKVPath(r)
		if err != nil { // answered 400
			return auth.AnyUser()
		}
		if isRead(r) {
			return auth.Bucket(auth.Read, p.Bucket)
		}
		return auth.Bucket(auth.Write, p.Bucket)

	case "GET /v1/services/{service}", "GET /v1/services/{service}/" + specName,
		"GET /v1/activity/{service}", "GET /v1/state/{service}", "GET /v1/pending/{service}", "GET /v1/parked/{service}":
		return auth.Service(auth.Read, serviceOf(r))
	case "POST /v1/parked/{service}/retry", "POST /v1/parked/{service}/drop", "POST /v1/migrate/{service}", "DELETE /v1/state/{service}",
		"POST /v1/pending/{service}/pause", "POST /v1/pending/{service}/resume", "POST /v1/pending/{service}/park", "POST /v1/pending/{service}/drop":
		return auth.Service(auth.Admin, serviceOf(r))
	case pollRoute, reportRoute, commandRoute:
		return auth.Service(auth.Worker, serviceOf(r))
	case "GET /v1/explain":
		service, bucket := addressOf(r.URL.Query())
		return needToRead(cmp.Or(service, codec.Service), bucket)

	case "GET /v1/watch":
		return auth.Bucket(auth.Read, cmp.Or(r.URL.Query().Get("bucket"), defaultBucket))

	case "POST /v1/import":
		return auth.Bucket(auth.Write, cmp.Or(r.URL.Query().Get("bucket"), defaultBucket))

	case "GET /v1/export/{partition}":
		if bucket := r.URL.Query().Get("bucket"); bucket != "" {
			return auth.Bucket(auth.Read, bucket)
		}
		return auth.Service(auth.Read, codec.Service)

	case "PUT /v1/buckets/{bucket}":
		bucket, _ := url.PathUnescape(path.Base(r.URL.EscapedPath())) // an escaped path is well-formed
		return auth.Bucket(auth.Admin, bucket)

	case "PUT /v1/buckets/{$}":
		return auth.Bucket(auth.Admin, "/")

	case "POST /v1/cluster/init":
		return auth.Founder()

	case "POST /v1/cluster/join", "POST /v1/cluster/leave", "POST /v1/cluster/down", "POST /v1/cluster/set",
		"POST /v1/cluster/replace", "POST /v1/cluster/force-remove", "POST /v1/cluster/force-replace", "POST /v1/cluster/remove-service",
		"POST /v1/cluster/commit", "POST /v1/cluster/accept-loss", "DELETE /v1/cluster/plan", "POST /v1/node/drain", "POST /v1/node/resume",
		"POST /v1/transfers/limits", "POST /v1/transfers/abort", "POST /v1/repair", "POST /v1/cluster/rotate-gossip-key",
		"POST /v1/backup/{service}/{partition}", "GET /v1/restore/{service}/{partition}", "POST /v1/restore/{service}/{partition}",
		"GET /v1/capabilities/stored", "GET /v1/backup/users", "POST /v1/restore/users",
		"POST /v1/restore/begin", "POST /v1/restore/end", "POST /v1/merge/{service}", "POST /v1/standby/demote", "POST /v1/standby/promote",
		"POST /v1/standby/import/begin", "POST /v1/standby/import/records", "POST /v1/standby/import/end", "POST /v1/standby/supersede",
		"GET /v1/rounds", "POST /v1/rounds", "POST /v1/rounds/end", "POST /v1/rounds/failed", "GET /v1/base/{service}/{partition}",
		"GET /v1/users", "POST /v1/users", "POST /v1/users/{name}/rotate", "DELETE /v1/users/{name}",
		"GET /v1/nodes/{node}/log", "POST /v1/nodes/{node}/drain", "POST /v1/nodes/{node}/resume",
		"GET /v1/logs", "GET /debug/pprof/", "GET /debug/pprof/cmdline", "GET /debug/pprof/profile",
		"GET /debug/pprof/symbol", "GET /debug/pprof/trace":
		return auth.ClusterAdmin()
	}
	return auth.Need{}
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// isData reports whether a route is for the calls of applications, as opposed to those of operators.
func isData(pattern string) bool { return pattern == kvMount || pattern == callMount }

// runCommands are those by which operators change the run of a workflow.
var runCommands = []string{"workflow.retry", "workflow.skip-undo", "workflow.free", "workflow.cancel", "workflow.kill", "workflow.wake", "workflow.trigger", "workflow.drop-item"}

// audited reports whether a request belongs in the audit log: all but reads and
// operations on single keys other than runCommands. Logging in and out changes nothing in the cluster.
func audited(r *http.Request, pattern string) bool {
	if pattern == callMount {
		method := strings.TrimSuffix(parseCallPath(r).method, runcalls.OnlySuffix)
		changesRun := slices.Contains(runCommands, method) || strings.HasSuffix(method, ".cancel") // each workflow has its own too
		return !isRead(r) && changesRun
	}
	if pattern == kvMount && r.Method == http.MethodDelete {
		p, err := request.ParseKVPath(r)
		return err == nil && !p.HasKey
	}
	return !isRead(r) && pattern != "" && !isData(pattern) && !isWork(pattern) && !strings.HasSuffix(pattern, " /v1/session")
}

// isOperatorsWrite reports whether r changes data through a mounted handler, or under a login to the console. Only operators
// use those, so their writes are audited, unlike an application's.
func (a *api) isOperatorsWrite(r *http.Request, pattern string) bool {
	if isRead(r) || !isData(pattern) {
		return false
	}
	if a.mount == nil && a.logins.find(r) == nil {
		return false
	}
	return pattern == kvMount || a.callsCommand(r)
}

// caller is who sent a request, in its context.
type caller struct {
	session *auth.Session // nil without security
	body    any           // what readJSON has decoded, for the audit log
	routine bool          // see markRoutine
}

type callerKey struct{}

func callerOf(r *http.Request) *caller {
	if c, ok := r.Context().Value(callerKey{}).(*caller); ok {
		return c
	}
	return &caller{}
}

// markRoutine keeps a request out of the audit log. Archivers and importers send several each second, also while
// they fail, which would push all else out of the node's log. The request that begins their work is audited.
func markRoutine(ctx context.Context, routine bool) {
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		c.routine = routine
	}
}

// authenticate returns who has sent r. An error refuses even the routes that need no credentials.
func (a *api) authenticate(r *http.Request) (*auth.Session, error) {
	if a.mount != nil {
		return a.mountedSession(r)
	}
	return a.clusterSession(r, auth.Credentials{TLS: r.TLS}), nil
}

// clusterSession finds r's credentials: a bearer token, else the console's cookie, else the
// client certificate in c.
func (a *api) clusterSession(r *http.Request, c auth.Credentials) *auth.Session {
	c.Listener = "http"
	c.Remote = r.RemoteAddr
	c.Token = bearerToken(r)
	if s := a.logins.find(r); s != nil && c.Token == "" {
		return s.From(r.RemoteAddr)
	}
	return a.Auth.Session(c)
}

func bearerToken(r *http.Request) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return ""
}

// authorize refuses r, before its body is read, or returns the handler that runs next for
// as long as the caller has the right to. rec is the writer that the handler will get.
func (a *api) authorize(rec *recorder, r *http.Request, pattern string, next http.Handler) (http.Handler, error) {
	if a.door != nil {
		return a.door.admit(rec, r, next)
	}
	if a.Auth == nil {
		return next, nil
	}
	session, err := a.authenticate(r)
	if err != nil {
		return nil, err
	}
	c := &caller{session: session}
	needed := need(r, pattern)
	op := cmp.Or(pattern, "no route")
	if pattern == callMount {
		needed = a.needToCall(r)
	}
	if conn, ok := r.Context().Value(connKey{}).(*limitedConn); ok {
		if _, err := c.session.Grant(); err != nil {
			conn.yield() // stalled unauthenticated requests must not fill the connection limit
		}
	}
	if err := c.session.Allow(op, needed); err != nil {
		if c.session.Expired() {
			rec.Header().Set("Connection", "close") // the next one may bring a renewed certificate
		}
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(context.WithValue(r.Context(), callerKey{}, c))
		defer cancel()
		if pattern != pollRoute { // idle workers would cost a timer each. See mayDeliver
			defer c.session.Watch(op, needed, cancel)()
		}
		r = r.WithContext(ctx)
		if r.Body != http.NoBody {
			r.Body = revocableBody{r.Body, func() *wire.Error { return c.session.Allow(op, needed) }}
		}
		if audited(r, pattern) || a.isOperatorsWrite(r, pattern) {
			defer func() { c.audit(r, op, rec.status) }()
		}
		next.ServeHTTP(w, r)
	}), nil
}

// audit records a change. Of a malformed request only the route is recorded: the rest may
// be anything, also a token in the wrong place.
func (c *caller) audit(r *http.Request, route string, status int) {
	if c.routine {
		return
	}
	if status == http.StatusBadRequest {
		c.session.Audit(route, "status", status)
		return
	}
	attrs := []any{"status", status}
	if body, err := json.Marshal(c.body); c.body != nil && err == nil {
		attrs = append(attrs, "request", truncate(string(body)))
	}
	c.session.Audit(r.Method+" "+truncate(r.URL.EscapedPath()), attrs...)
}

// revocableBody fails once the caller's rights have ended, so that a request cannot be
// begun before a revocation and completed after it.
type revocableBody struct {
	io.ReadCloser
	ended func() *wire.Error
}

func (b revocableBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if why := b.ended(); why != nil {
		return 0, why
	}
	return n, err
}
