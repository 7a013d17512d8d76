package ringcore

import "net/http"

// PublicHandler serves the commands and queries that are declared Public to the program's end users, under /v1/services/
// and as the node's HTTP port does. No other method or route exists there. Mount it in a server of your own, with HTTP/2
// if pages follow several queries; package cli does so for Program.Authenticate.
//
// authenticate names the user of each request, by a cookie, a token or anything else but the body. Handlers get that name,
// of at most 255 bytes, from [Tx.Caller], and decide what its user may do. An empty name or an error is answered with 401,
// and the user may see the error's text. An error of typed.NewError, [ErrForbidden], and an outage such as [ErrUnavailable]
// keep their status.
//
// Each user has idempotency keys of their own. An event stream ends after 15 minutes at most, so that its reader connects
// and is authenticated again. Pages of other origins may call only if Config.HTTPOrigins lists them.
//
// Each user gets a share of the node's requests, streams and memory. Users read the errors that handlers return; of
// Ringcore's own they get an ID, under which the node logs the text. A middleware that wraps the ResponseWriter must
// give it an Unwrap method, which deadlines and streams need; see [http.ResponseController].
func (n *Node) PublicHandler(authenticate func(r *http.Request) (caller string, err error)) http.Handler {
	return n.inner().PublicHandler(authenticate)
}
