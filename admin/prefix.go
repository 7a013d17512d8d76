package admin

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"strings"
)

// The routes know nothing of a path prefix under which a program serves them. This file takes it out of requests, and puts it
// into the few answers that name an absolute path. The console uses relative ones.

// strippedPrefix returns what handlers before this one have cut from the beginning of r's path.
func strippedPrefix(r *http.Request) string {
	sent, err := url.ParseRequestURI(r.RequestURI)
	if err != nil {
		return ""
	}
	prefix, ok := strings.CutSuffix(sent.Path, r.URL.Path)
	if !ok {
		return ""
	}
	return prefix
}

// cleanPrefix returns prefix with one leading slash and no trailing one. The root is empty.
func cleanPrefix(prefix string) string { return strings.TrimSuffix(path.Clean("/"+prefix), "/") }

// linkPrefix is what must precede a route's path in a link that is sent in answer to r.
func linkPrefix(r *http.Request) string {
	return (&url.URL{Path: cleanPrefix(strippedPrefix(r))}).EscapedPath()
}

// under serves next at prefix, whether or not the program strips the prefix itself.
func under(prefix string, next http.Handler) http.Handler {
	prefix = cleanPrefix(prefix)
	strip := http.StripPrefix(prefix, rooted(next))
	return rooted(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stripped := strings.HasSuffix(strippedPrefix(r), prefix)
		if stripped || !strings.HasPrefix(r.URL.Path+"/", prefix+"/") {
			next.ServeHTTP(w, r)
			return
		}
		strip.ServeHTTP(w, r)
	}))
}

// rooted restores a leading slash that was stripped with the prefix. The bare prefix is served like the one with a slash: a
// redirect would loop in a router that removes trailing slashes. Only a request without Accept, which no browser sends, is
// redirected, as programs may expect.
func rooted(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/") {
			next.ServeHTTP(w, r)
			return
		}
		prefix := strippedPrefix(r)
		bare := prefix != "" && r.URL.Path == ""
		switch {
		case strings.HasSuffix(prefix, "/"), bare && r.Header.Get("Accept") != "":
			r = r.Clone(r.Context())
			r.URL.RawPath = "/" + r.URL.EscapedPath()
			r.URL.Path = "/" + r.URL.Path
			next.ServeHTTP(w, r)
		case bare:
			to := url.URL{Path: "./" + path.Base(prefix) + "/", RawQuery: r.URL.RawQuery}
			w.Header().Set("Location", to.String())
			w.WriteHeader(http.StatusTemporaryRedirect)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// prefixLocation keeps a redirect of http.ServeMux, which cleans paths, below the prefix.
func prefixLocation(answer http.Header, r *http.Request) {
	if to := answer.Get("Location"); strings.HasPrefix(to, "/") {
		answer.Set("Location", linkPrefix(r)+to)
	}
}

// withServer returns an OpenAPI document whose server is the place at which the program serves it.
func (a *api) withServer(spec []byte, r *http.Request) ([]byte, error) {
	prefix := linkPrefix(r)
	if prefix == "" && a.mount == nil {
		return spec, nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(spec, &fields); err != nil {
		return nil, err
	}
	fields["servers"] = json.RawMessage(`[{"url":"` + cmp.Or(prefix, "/") + `"}]`) // an escaped path needs no quoting
	return json.Marshal(fields)
}
