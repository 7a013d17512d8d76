package ringcore

import "net/http"

// PublicHandler returns an HTTP handler for your application's end users. It serves the commands and queries that
// are declared Public, at the same paths under /v1/services/ as the node's HTTP port, and nothing else. Mount it in
// your own server, with HTTP/2 if web pages subscribe to several queries. Package cli does that if
// Program.Authenticate is set.
//
// authenticate returns the name of a request's user, of at most 255 bytes. It may use a cookie, a token or any
// other part of the request except the body. Your handlers get the name from [Tx.Caller], and must decide what that
// user may do. An empty name or an error results in status 401, and the user may see the error's text. Errors from
// typed.NewError, [ErrForbidden], and outages such as [ErrUnavailable] keep their own status.
//
// Each user has idempotency keys of their own. An event stream ends after 15 minutes at most, so that its reader connects
// and is authenticated again. Pages of other origins may call only if Config.HTTPOrigins lists them.
//
// Each user gets a quota of the node's requests, streams and memory. Users see the errors that your handlers
// return. Ringcore's own errors are redacted: the user gets an ID, under which the node logs the text. A middleware
// that wraps the ResponseWriter must give it an Unwrap method, which deadlines and streams need; see
// [http.ResponseController].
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
// If authenticate is nil, users log in with the cluster's tokens. That needs Config.CertsDir, or else every request is refused.
// Browsers then need HTTPS, and must keep reaching the node at which they have logged in. Client certificates never count.
//
// Writes from pages of other origins are refused, so a reverse proxy must pass the host's name on. Any host name is accepted,
// unless Config.HTTPHosts is set: set it if authenticate admits requests without a credential. /debug/pprof is not served.
func (n *Node) AdminHandler(prefix string, authenticate func(r *http.Request) (user, role string, err error)) http.Handler {
	return n.inner().AdminHandler(prefix, authenticate)
}
