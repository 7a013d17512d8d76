package admin

import (
	"net/http"
	"slices"
)

// AllowOrigins lets pages of some origins, such as https://app.example, call the methods of services through h, which
// is a Handler. They reach no other route, and authenticate as a program does: the console's cookie is ignored.
func AllowOrigins(h http.Handler, origins []string) http.Handler {
	if len(origins) == 0 {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin, answer := r.Header.Get("Origin"), w.Header()
		if !slices.Contains(origins, origin) || !isCall(r) {
			h.ServeHTTP(w, r)
			return
		}
		answer.Set("Access-Control-Allow-Origin", origin) // no cache stores a call's answer, so it needs no Vary
		answer.Set("Access-Control-Expose-Headers", "Retry-After")
		if r.Method == http.MethodOptions {
			answer.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, Idempotency-Key, Traceparent")
			answer.Set("Access-Control-Max-Age", "600")
			w.WriteHeader(http.StatusNoContent)
			return
		}
		r = r.Clone(r.Context())
		r.Header.Del("Cookie")
		r.Header.Set("Sec-Fetch-Site", "same-origin") // passes the check of origins
		h.ServeHTTP(w, r)
	})
}
