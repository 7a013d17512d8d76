package admin

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// checkHost defends plain HTTP against DNS rebinding: a site points its own name at a node, and
// its pages are then of the node's origin. Their requests carry that name. TLS needs no such
// check, because the node has no certificate for the name.
//
// Beyond loopback, programs reach a node under names that it cannot know. So there only
// browsers are checked, unless the operator has listed the names.
func (a *api) checkHost(r *http.Request) error {
	if r.TLS != nil {
		return nil
	}
	name := hostName(r.Host)
	is := func(host string) bool { return hostName(host) == name }
	switch {
	case name == "", name == "localhost", strings.HasSuffix(name, ".localhost"), net.ParseIP(name) != nil:
		return nil
	case slices.ContainsFunc(a.Hosts, is):
		return nil
	case a.Loopback:
	case is(a.Advertised), len(a.Hosts) == 0 && (!fromBrowser(r) || privateName(name)):
		return nil
	}
	return &problem.Refusal{Code: problem.Host, Detail: fmt.Sprintf(
		"this node does not answer to the name %.255q: use its IP address or localhost, or start it with that name in --http-hosts", name)}
}

// hostName is host without a port, in canonical form.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// privateName reports whether nobody can register name in the public DNS.
func privateName(name string) bool {
	dot := strings.LastIndexByte(name, '.')
	return dot < 0 || name[dot:] == ".local" || name[dot:] == ".internal" || name[dot:] == ".svc"
}

// fromBrowser is certain for writes, whose Origin no page can suppress, and a guess for reads.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" ||
		strings.HasPrefix(r.UserAgent(), "Mozilla/") && r.Header.Get("Accept-Language") != ""
}

// localOrUser guards the profiles, which show memory and take CPU time. Without credentials
// they are served only on loopback, and not through a proxy.
func (a *api) localOrUser(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		proxied := slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"},
			func(header string) bool { return r.Header.Get(header) != "" })
		if callerOf(r).session.Anonymous() && (!a.Pprof || proxied) {
			problem.Write(w, r, wire.Errorf(wire.Forbidden, "profiles are served to administrators, and without credentials only to direct requests on loopback"))
			return
		}
		next(w, r)
	}
}
