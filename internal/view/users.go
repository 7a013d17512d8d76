package view

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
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
