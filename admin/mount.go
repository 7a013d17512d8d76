package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"sync"

	"github.com/ringcore/ringcore/internal/auth"
)

// mount says who may use the console and the API in a program's own server.
type mount struct {
	// authenticate is the program's login. If it is nil, the cluster's tokens count.
	authenticate func(*http.Request) (user, role string, err error)
	hasTokens    bool // only a node with certificates has them
}

var errNoLogin = fmt.Errorf("%w: nobody can log in here: give AdminHandler a function that authenticates, "+
	"or set Config.CertsDir to use the cluster's tokens", errForbidden)

// ForOperators returns the routes of h, except the profiles, for a program's own server; see ringcore.Node.AdminHandler. It
// shares the memory, the limit of streams and the metrics of h.
func (h nodeHandler) ForOperators(prefix string, authenticate func(*http.Request) (user, role string, err error)) http.Handler {
	a := &api{
		Options: h.api.Options,
		node:    h.api.node,
		can:     h.api.can,
		log:     h.api.log,
		metrics: h.api.metrics,
		limits:  h.api.limits,
		streams: h.api.streams,
		console: h.api.console,
		kv:      h.api.kv,
		origins: h.api.origins,
		mount:   &mount{authenticate: authenticate, hasTokens: h.api.Auth != nil},
	}
	a.Auth = cmp.Or(a.Auth, &auth.Guard{Log: a.log})
	if authenticate == nil && !a.mount.hasTokens {
		a.log.Warn("the mounted console refuses every request", "err", errNoLogin)
	}
	routes := a.guard(a.newMux())
	// Strangers reach this server, so they must not use up the room of the node's own port.
	return a.limits.Public.Handler(under(prefix, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store") // a shared cache cannot tell that a cookie is a credential
		if authenticate != nil {
			ctx, stop := limitStreams(r.Context(), r)
			defer stop()
			r = r.WithContext(ctx)
		}
		routes.ServeHTTP(w, withKnownBody(r))
	})))
}

// mountedSession is authenticate in a program's server. It never admits an anonymous caller, whatever Config.Insecure says.
// It ignores client certificates, since the server has verified them against the program's authorities, not the cluster's.
func (a *api) mountedSession(r *http.Request) (*auth.Session, error) {
	switch {
	case a.mount.authenticate != nil:
		return a.programSession(r)
	case a.mount.hasTokens:
		return a.clusterSession(r, auth.Credentials{Required: true}), nil
	}
	return nil, errNoLogin
}

// programSession asks the program who has sent r.
func (a *api) programSession(r *http.Request) (*auth.Session, error) {
	user, roleName, err := a.mount.authenticate(withoutBody(r)) // FormValue would use up the body
	if err != nil {
		return nil, loginRefusal(err, a.limits)
	}
	if user == "" {
		return nil, fmt.Errorf("%w: log in first", errNobody)
	}
	role, err := auth.ParseRole(roleName)
	if err != nil {
		return nil, fmt.Errorf("%w: user %.64q has the role %.64q, and needs read, write or admin", errForbidden, user, roleName)
	}
	return a.Auth.Vouch(user, role, r.RemoteAddr), nil
}

// ownOptions is a Node that knows the options for its API. That of ringcore.Node.Admin does.
type ownOptions interface{ HandlerOptions() Options }

// completedBy fills in the parts of n that o does not name. Who is admitted remains the caller's choice.
func (o Options) completedBy(n Node, withKV bool) Options {
	node := ability[ownOptions](n, FullNode(nil))
	if node == nil {
		return o
	}
	own := node.HandlerOptions()
	o.Gateway = cmp.Or(o.Gateway, own.Gateway)
	o.Services = cmp.Or(o.Services, own.Services)
	o.Logger = cmp.Or(o.Logger, own.Logger)
	o.Tracer = cmp.Or(o.Tracer, own.Tracer)
	o.Budget = cmp.Or(o.Budget, own.Budget)
	if o.Watch == nil && withKV {
		o.Watch = own.Watch
	}
	return o
}

// shutdowns tell when the servers of a program begin to shut down. http.Server.Shutdown waits for all requests, so event
// streams must end then.
type shutdowns struct {
	mu      sync.Mutex // held only to look up or add a server
	servers map[*http.Server]context.Context
}

// of returns a context that ends when the server of r begins to shut down.
func (s *shutdowns) of(r *http.Request) context.Context {
	srv, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return context.Background()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.servers[srv] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		srv.RegisterOnShutdown(cancel)
		s.servers[srv] = ctx
	}
	return s.servers[srv]
}
