package ringcore

import "net/http"

// PublicHandler returns an HTTP handler for your application's end users. It serves the commands and queries that are
// declared Public, at the same paths under /v1/services/ as the node's HTTP port, and nothing else. Mount it in your own
// server, or set Program.Authenticate of package cli, which does that for you. Use HTTP/2 if a web page subscribes to
// several queries, since browsers open only a few HTTP/1.1 connections to a host.
//
// authenticate returns the name of a request's user, of at most 255 bytes. It may use a cookie, a token or any other
// part of the request except the body. Your handlers get the name from [Tx.Caller], and must decide what that user may
// do. An empty name or an error results in status 401, and the user may see the error's text. But if authenticate
// returns an error from typed.NewError, [ErrForbidden], or an error that reports an outage, such as [ErrUnavailable],
// the response has that error's own status instead of 401.
//
// Idempotency keys are scoped to the user, so two users who send the same key do not affect each other. A subscription
// (a stream of server-sent events) is closed after at most 15 minutes, so that the client has to reconnect and is
// authenticated again. Web pages from other origins may call the handler only if Config.HTTPOrigins lists their origin.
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
// authenticate returns the user of a request, and one of the roles "read" (sees all data), "write" (also calls
// commands) and "admin" (also changes the cluster, and reads its log). If the user is empty, the response has status
// 401. If the role is none of those three, it has status 403. Every write goes to the audit log, with its user. What
// [Node.PublicHandler] says of errors, event streams and middleware holds here too.
//
// If authenticate is nil, users log in with the tokens of the cluster's own users. That needs Config.CertsDir: without it, every
// request is refused. Browsers then need HTTPS. A login is valid only at the node where it was made, so a load balancer needs
// sticky sessions. This handler never accepts a client certificate as a login.
//
// Writes from pages of other origins are refused. That check needs the original Host header, so a reverse proxy must
// pass it on. The handler answers to any host name, unless Config.HTTPHosts is set. Set HTTPHosts if authenticate
// admits requests without a credential, because another site could otherwise reach the handler by DNS rebinding.
// /debug/pprof is not served.
func (n *Node) AdminHandler(prefix string, authenticate func(r *http.Request) (user, role string, err error)) http.Handler {
	return n.inner().AdminHandler(prefix, authenticate)
}
