package view

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/certs"
)

// Users lists the users that have a token.
func (v *View) Users(context.Context) ([]admin.UserView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	users := c.Meta.State().Users
	var list []admin.UserView
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if u := users[name]; u.Exists() {
			u.Grant = u.Rights()
			list = append(list, admin.UserView{
				Name: name, Role: string(u.Role), Issued: time.UnixMilli(u.Issued).UTC(),
				Buckets: append([]string{}, u.Buckets...), Services: append([]string{}, u.Services...),
			})
		}
	}
	return list, nil
}

// usersStaleAfter is the silence of the leader after which a node may have missed a revocation.
const usersStaleAfter = 2 * time.Second

// userWarnings say when this node checks credentials against users that may be out of date.
func (c *Cluster) userWarnings() []string {
	if c.Guard == nil || c.Meta.LeaderContact() <= usersStaleAfter {
		return nil
	}
	return []string{"its users may be stale: it has lost contact with raft's leader, so credentials that were revoked since then still work on that node"}
}

func authMetrics(guard *auth.Guard) []admin.Metric {
	unauthenticated, forbidden := guard.Refused()
	return []admin.Metric{
		counter("auth_forbidden_total", "Operations refused because of the user's role.", float64(forbidden)),
		counter("auth_unauthenticated_total", "Operations refused for missing or invalid credentials.", float64(unauthenticated)),
	}
}

// TLS is the state of a node's certificates and listeners.
type TLS struct {
	AllowPlain bool
	ReloadErr  error
	Expiries   []certs.Expiry
	Handshakes map[string]int64 // accepted ones, by result
}

// Warnings lists TLS problems that need an operator's attention.
func (t TLS) Warnings() (list []string) {
	if t.AllowPlain {
		list = append(list, "plain text is still accepted: restart without --insecure once all nodes and clients use TLS")
	}
	if t.ReloadErr != nil {
		list = append(list, "the certificate files cannot be used, and the next start would fail: "+t.ReloadErr.Error())
	}
	for _, e := range t.Expiries {
		if e.Soon {
			list = append(list, fmt.Sprintf("%s is valid only until %s: renew it", e.File, e.At.UTC().Format(time.RFC3339)))
		}
	}
	return list
}

func (c *Cluster) tlsMetrics() []admin.Metric {
	if c.TLS == nil {
		return nil
	}
	t := c.TLS()
	list := []admin.Metric{
		gauge("tls_plain_text_allowed", "1 while the node also accepts connections without TLS.", oneIf(t.AllowPlain)),
		gauge("tls_reload_failing", "1 while the certificate files cannot be used.", oneIf(t.ReloadErr != nil)),
	}
	add := func(m admin.Metric, label, value string) {
		m.Labels = map[string]string{label: value}
		list = append(list, m)
	}
	for _, e := range t.Expiries {
		add(gauge("tls_certificate_expiry_timestamp_seconds", "When a certificate in use expires.", float64(e.At.Unix())), "file", e.File)
	}
	for result, n := range t.Handshakes {
		add(counter("tls_handshakes_total", "Handshakes of accepted connections.", float64(n)), "result", result)
	}
	return list
}
