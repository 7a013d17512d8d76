package admin

import (
	"cmp"
	"mime"
	"net/http"
	"net/url"
	"slices"
)

// AllowOrigins lets pages of some origins, such as https://app.example, call the methods of services through h, which
// is a Handler. They reach no other route, and authenticate as a program does: the console's cookie is ignored.
func AllowOrigins(h http.Handler, origins []string) http.Handler {
	if len(origins) == 0 {
		return h
	}
	return &crossOrigin{next: h, origins: origins}
}

type crossOrigin struct {
	next        http.Handler
	origins     []string
	keepCookies bool // those of end users; the console's must not count
}

func (c *crossOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !c.share(w, r) {
		c.next.ServeHTTP(w, r)
		return
	}
	if r.Method == http.MethodOptions {
		// Tracers and gateways have headers of their own, and the page is trusted with the calls anyway.
		w.Header().Set("Access-Control-Allow-Headers", cmp.Or(r.Header.Get("Access-Control-Request-Headers"),
			"Authorization, Baggage, Content-Type, Idempotency-Key, Last-Event-ID, Traceparent, Tracestate"))
		w.Header().Set("Access-Control-Max-Age", "600")
		w.WriteHeader(http.StatusNoContent)
		return
	}
	r = r.Clone(r.Context())
	if !c.keepCookies {
		r.Header.Del("Cookie")
	}
	r.Header.Set("Sec-Fetch-Site", "same-origin") // passes the check of origins
	c.next.ServeHTTP(w, r)
}

// share lets the page that has sent r read the answer, and reports whether it may.
func (c *crossOrigin) share(w http.ResponseWriter, r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if !slices.Contains(c.origins, origin) || !isCall(r) {
		return false
	}
	answer := w.Header()
	answer.Set("Access-Control-Allow-Origin", origin)      // no cache stores a call's answer, so it needs no Vary
	answer.Set("Access-Control-Allow-Credentials", "true") // a client certificate, or the cookie of a proxy
	answer.Set("Access-Control-Expose-Headers", "Retry-After")
	return true
}

// ownPageBehindProxy reports whether r comes from a page of this server, although a reverse proxy has changed its Host header.
//
// Over plain HTTP a browser sends no Sec-Fetch-Site, so Origin is compared with Host. Some proxies move that to
// X-Forwarded-Host, and some drop its port. Without the port, a page on another port of the same host looks alike. So r must also
// be a request that such a page cannot send without a CORS preflight, which it is not granted.
func ownPageBehindProxy(r *http.Request) bool {
	if r.Header.Get("X-Forwarded-For") == "" || r.Header.Get("Sec-Fetch-Site") != "" || !needsPreflight(r) {
		return false
	}
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || origin.Host == "" {
		return false
	}
	host := cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host)
	return origin.Host == host || origin.Host == host+":"+origin.Port()
}

func needsPreflight(r *http.Request) bool {
	if r.Method == http.MethodPost {
		kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
		return err == nil && kind == "application/json"
	}
	return r.Method == http.MethodPut || r.Method == http.MethodDelete
}
