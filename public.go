package ringcore

import "net/http"

// PublicHandler returns an HTTP handler for your application's end users. It serves the commands and queries that are
// declared Public, at the same paths under /v1/services/ as the node's HTTP port, and nothing else. Mount it in your own
// server, or set Program.Authenticate of package cli, which does that for you. Use HTTP/2 if a web page subscribes to
// several queries, since browsers open only a few HTTP/1.1 connections to a host.
//
// authenticate returns the name of a request's user, of at most 255 bytes. It may use a cookie, a token or any other part
// of the request except the body. Your handlers get the name from [Tx.Caller], and must decide what that user may do. An
// empty name or an error results in status 401, and the user may see the error's text. Errors from typed.NewError,
// [ErrForbidden], and outages such as [ErrUnavailable] keep their own status.
//
// Each user has idempotency keys of their own. An event stream ends after 15 minutes at most, so that its reader connects
// and is authenticated again. Pages of other origins may call only if Config.HTTPOrigins lists them.
//
// Each user gets a quota of the node's requests, streams and memory. Users see the errors that your handlers return.
// Ringcore's own errors are redacted: the user gets an ID, under which the node logs the text. A middleware that wraps the
// ResponseWriter must give it an Unwrap method, which deadlines and streams need; see [http.ResponseController].
func (n *Node) PublicHandler(authenticate func(r *http.Request) (caller string, err error)) http.Handler {
	return n.inner().PublicHandler(authenticate)
}

// AdminHandler returns the web console and the HTTP API, for the operators of your program. Mount it in your own server, with or
// without [http.StripPrefix]. It also works if Config.HTTPAddr is "off":
//
//	mux.Handle("/ringcore/", node.AdminHandler("/ringcore/", authenticate))
//
// authenticate returns the user of a request, and one of the roles "read" (sees all data), "write" (also calls commands) and
// "admin" (also changes the cluster, and reads its log). An empty user gets status 401, and any other role 403. Every write goes
// to the audit log, with its user. What [Node.PublicHandler] says of errors, event streams and middleware holds here too.
//
// If authenticate is nil, users log in with the tokens of the cluster's own users. That needs Config.CertsDir: without it, every
// request is refused. Browsers then need HTTPS. A login is valid only at the node where it was made, so a load balancer needs
// sticky sessions. This handler never accepts a client certificate as a login.
//
// Writes from pages of other origins are refused. That check needs the original Host header, so a reverse proxy must pass it on.
// The handler answers to any host name, unless Config.HTTPHosts is set. Set it if authenticate admits requests without a
// credential, or another site could reach the handler by DNS rebinding. /debug/pprof is not served.
func (n *Node) AdminHandler(prefix string, authenticate func(r *http.Request) (user, role string, err error)) http.Handler {
	return n.inner().AdminHandler(prefix, authenticate)
}
