package node

import (
	"context"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/permits/release9"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// olderPermits runs the protocol of release 9 while the ring's policy does not list the permits' service.
type olderPermits struct {
	restarted bool                            // an earlier process of the node may have held permits
	broker    atomic.Pointer[release9.Broker] // nil while that protocol is not in use
}

// start does nothing if the protocol is in use. afterRecords says that permits were records until now.
func (o *olderPermits) start(c *core, afterRecords bool) {
	if o.broker.Load() != nil {
		return
	}
	b := release9.New(release9.Config{
		Self: c.self.ID, Logger: c.n.log, Desks: c.permits, Restarted: o.restarted, AfterRecords: afterRecords,
		Others: c.othersWithLimits, Up: c.live.MaybeUp, Seen: c.live.Seen, Avoided: c.isAvoided, Stretch: c.stretch,
		Call: func(ctx context.Context, member ring.NodeID, r *release9.Request) (reply release9.Reply, err error) {
			err = c.askMember(ctx, member, &view.Question{What: "permits", Permits: *r}, &reply)
			return reply, err
		},
	})
	o.broker.Store(b)
	c.permits.UseOlder(b)
}

func (o *olderPermits) retire() {
	if b := o.broker.Swap(nil); b != nil {
		b.Retire()
	}
}

func (o *olderPermits) close() {
	if b := o.broker.Swap(nil); b != nil {
		b.Close()
	}
}

// serve refuses while the protocol is not in use, so that no keeper of it counts this node towards its majority.
func (o *olderPermits) serve(ctx context.Context, r *release9.Request) (release9.Reply, error) {
	b := o.broker.Load()
	if b == nil {
		return release9.Reply{}, wire.Errorf(wire.Unavailable, "this node takes its permits from their records")
	}
	return b.Serve(ctx, r)
}

// remove takes the cluster back to the protocol of release 9. The home is closed first, since a majority of its replicas may be
// cut off, and never hear of the removal. On a standby it grants nothing anyway.
func (h *permitHome) remove(st *metadata.State) error {
	c := h.c
	if st.Ring.Policy.RoleOf(builtin.Permits) == ring.Primary {
		if err := c.permits.CloseHome(c.ctx); err != nil {
			return err
		}
	}
	return c.proposePolicy(metadata.Make(metadata.Change{Kind: metadata.ChangeRemoveService, Service: builtin.Permits}))
}
