package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/security/auth"
	"github.com/ringcore/ringcore/internal/security/certs"
	"github.com/ringcore/ringcore/metadata"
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
			list = append(list, admin.UserView{
				Name: name, Role: string(u.Role), Issued: time.UnixMilli(u.Issued).UTC(),
				Buckets: append([]string{}, u.Buckets...), Services: append([]string{}, u.Services...),
			})
		}
	}
	return list, nil
}

// AddUser adds a user. Only the hash of its token leaves this node.
func (v *View) AddUser(ctx context.Context, req admin.UserRequest) (admin.UserToken, error) {
	grant := auth.Grant{Role: auth.Role(req.Role), Buckets: req.Buckets, Services: req.Services}
	if err := grant.Check(); err != nil {
		return admin.UserToken{}, err
	}
	token, hash := auth.NewToken(req.Name)
	if err := v.changeUser(ctx, metadata.AddUser(req.Name, grant, hash, time.Now())); err != nil {
		return admin.UserToken{}, err
	}
	return admin.UserToken{Name: req.Name, Token: token}, nil
}

// RotateUser replaces a user's token.
func (v *View) RotateUser(ctx context.Context, name string) (admin.UserToken, error) {
	token, hash := auth.NewToken(name)
	if err := v.changeUser(ctx, metadata.RotateUser(name, hash, time.Now())); err != nil {
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Conflict {
			err = wire.Errorf(wire.NotFound, "%s", e.Message)
		}
		return admin.UserToken{}, err
	}
	return admin.UserToken{Name: name, Token: token}, nil
}

// RemoveUser revokes a user's token and certificates.
func (v *View) RemoveUser(ctx context.Context, name string) (admin.UserRemoved, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.UserRemoved{}, err
	}
	before := c.Meta.State().Users
	if err := v.changeUser(ctx, metadata.RemoveUser(name, time.Now())); err != nil {
		return admin.UserRemoved{}, err
	}
	return admin.UserRemoved{Name: name, HadToken: before[name].Exists()}, nil
}

// changeUser commits cmd and waits until the members that are up have it.
func (v *View) changeUser(ctx context.Context, cmd metadata.Command) error {
	if err := auth.CheckName(cmd.User.Name); err != nil { // raft's log keeps refused commands too
		return err
	}
	c, err := v.node.Cluster()
	if err != nil {
		return err
	}
	if err := c.Meta.Propose(ctx, cmd); err != nil {
		return err
	}
	c.awaitEpoch(ctx, c.epoch())
	return nil
}

// usersStaleAfter is the silence of the leader after which a node may have missed a revocation.
const usersStaleAfter = 2 * time.Second

// userWarnings say when this node checks credentials against users that may be out of date.
func (c *Cluster) userWarnings() []string {
	if c.Guard == nil || c.Meta.LeaderContact() <= usersStaleAfter {
		return nil
	}
	return []string{"its users may be stale: it does not hear the leader, so credentials revoked since then still work there"}
}

func (c *Cluster) authMetrics() []admin.Metric {
	unauthenticated, forbidden := c.Guard.Refused()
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

// RotateGossipKey implements admin.GossipKeys. Members that are down get the key with the
// metadata, which does not travel by gossip.
func (v *View) RotateGossipKey(ctx context.Context) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, step := range metadata.RotateGossipKey() {
		if err := c.Meta.Propose(ctx, step); err != nil {
			return err
		}
		epoch := uint64(c.Meta.State().Epoch)
		for _, id := range c.others() {
			for c.Live.Up(id) && c.epochOf(ctx, id, wire.OpPing) < epoch {
				if !system.Sleep(ctx, 20*time.Millisecond) {
					return wire.Errorf(wire.Deadline, "%s has not got the new gossip key: see to that node, and rotate again", c.name(id))
				}
			}
		}
	}
	return nil
}
