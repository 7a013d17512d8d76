package base

import (
	"net/http"
	"net/url"
	"path"
	"strings"
)

const maxRedirects = 10

// checkRedirect allows only a redirect that repeats r at another address. Otherwise the status 200 of a login page, or of a
// write that has become a GET, would count as the success of r.
func (r Request) checkRedirect(next *http.Request, via []*http.Request) error {
	route, err := url.Parse(r.Path)
	if err != nil {
		return err
	}
	first := via[0]
	sameRoute := strings.HasSuffix(path.Clean(next.URL.Path), path.Clean(route.Path))
	if !sameRoute || next.Method != first.Method || len(via) >= maxRedirects {
		to := url.URL{Scheme: next.URL.Scheme, Host: next.URL.Host, Path: next.URL.Path} // a login's query may hold secrets
		return Failf(ExitRefused, "if the API has moved, pass its new address as --endpoint. If that is a login page, "+loginHint(first),
			"%s has redirected %s %s to %s", first.URL.Host, first.Method, r.Path, &to)
	}
	if next.URL.Scheme != "https" {
		next.Header.Del("Authorization")
	}
	return nil
}
