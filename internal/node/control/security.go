package control

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata"
)

// AddUser adds a user. Only the hash of its token leaves this node.
func (ctl *Control) AddUser(ctx context.Context, req admin.UserRequest) (admin.UserToken, error) {
	grant := auth.Grant{Role: auth.Role(req.Role), Buckets: req.Buckets, Services: req.Services}
	if err := grant.Check(); err != nil {
		return admin.UserToken{}, err
	}
	if c, err := ctl.node.Cluster(); err == nil && grant.Role == auth.Worker && c.Capability(work.Capability) == 0 {
		return admin.UserToken{}, work.ErrNoCapability
	}
	token, hash := auth.NewToken(req.Name)
	if err := ctl.changeUser(ctx, metadata.AddUser(req.Name, grant, hash, time.Now())); err != nil {
		return admin.UserToken{}, err
	}
	return admin.UserToken{Name: req.Name, Token: token}, nil
}

// RotateUser replaces a user's token.
func (ctl *Control) RotateUser(ctx context.Context, name string) (admin.UserToken, error) {
	token, hash := auth.NewToken(name)
	if err := ctl.changeUser(ctx, metadata.RotateUser(name, hash, time.Now())); err != nil {
		if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Conflict {
			err = wire.Errorf(wire.NotFound, "%s", e.Message)
		}
		return admin.UserToken{}, err
	}
	return admin.UserToken{Name: name, Token: token}, nil
}

// RemoveUser revokes a user's token and certificates.
func (ctl *Control) RemoveUser(ctx context.Context, name string) (admin.UserRemoved, error) {
	c, err := ctl.node.Cluster()
	if err != nil {
		return admin.UserRemoved{}, err
	}
	before := c.Meta.State().Users
	if err := ctl.changeUser(ctx, metadata.RemoveUser(name, time.Now())); err != nil {
		return admin.UserRemoved{}, err
	}
	return admin.UserRemoved{Name: name, HadToken: before[name].Exists()}, nil
}

// changeUser commits cmd and waits until the members that are up have it.
func (ctl *Control) changeUser(ctx context.Context, cmd metadata.Command) error {
	if err := auth.CheckName(cmd.User.Name); err != nil { // raft's log keeps refused commands too
		return err
	}
	c, err := ctl.node.Cluster()
	if err != nil {
		return err
	}
	if err := c.Meta.Propose(ctx, cmd); err != nil {
		return err
	}
	c.AwaitEpoch(ctx)
	return nil
}

// RotateGossipKey implements admin.GossipKeys. Members that are down get the key with the
// metadata, which does not travel by gossip.
func (ctl *Control) RotateGossipKey(ctx context.Context) error {
	c, err := ctl.node.Serving()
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
		for _, id := range c.Meta.State().Others(c.Self.ID) {
			for c.Live.Up(id) && c.EpochOf(ctx, id, wire.OpPing) < epoch {
				if !system.Sleep(ctx, 20*time.Millisecond) {
					return wire.Errorf(wire.Deadline, "%s has not got the new gossip key: see to that node, and rotate again", c.Name(id))
				}
			}
		}
	}
	return nil
}
