package transfer

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// confirmOpen asks whether a node serves a partition with verified data: OpConfirm.
type confirmOpen struct {
	Services []string `json:"services"`
}

// Confirm returns nil if node serves p with verified data. A node deletes or quarantines a copy only after that. If
// node knows a newer ring, confirm fetches it.
func Confirm(ctx context.Context, slots *slot.Table, svc *service.Service, r *ring.Ring, p ring.Partition, node ring.NodeID) error {
	pp, err := Dial(ctx, slots.Env, node, wire.OpConfirm, p, r.Gen(p))
	if err != nil {
		return err
	}
	defer pp.Close()
	_, err = pp.AskJSON(confirmOpen{Services: []string{svc.Name}}, nil, 5*time.Second)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Stale {
		err = errors.Join(err, slots.Fetch(ctx, ring.Epoch(e.Epoch)))
	}
	return err
}

// ServeConfirm serves a stream of OpConfirm.
func ServeConfirm(ctx context.Context, slots *slot.Table, in *Inbound) error {
	return Answer(ctx, in, func(ctx context.Context, q *confirmOpen) (any, error) {
		return nil, checkServing(ctx, slots, in, q.Services)
	})
}

// checkServing returns nil if this node serves the partition with verified data at exactly the
// asker's gen. With another replica list the asker may be wrong about which copy is to go.
func checkServing(ctx context.Context, slots *slot.Table, in *Inbound, services []string) error {
	if err := slots.Failpoint(wire.TargetConfirming); err != nil {
		return err
	}
	if err := slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	if have := uint64(slots.Ring().Gen(in.Partition())); have != in.First.Gen {
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", have, in.First.Gen)
	}
	for _, name := range services {
		svc, err := slots.ServiceNamed(name)
		if err != nil {
			return err
		}
		v, err := slots.Open(svc, in.Partition(), 0)
		if err != nil {
			return err
		}
		v.Do(func(*slot.Vnode) {}) // a new gate may be on its way
		if verdict := v.Decide(admission.Confirm); !verdict.Runs() {
			return wire.Errorf(verdict.Code, "service %s: %s", name, verdict.Message)
		}
		if slots.Damaged(v.ID) {
			return wire.Errorf(wire.Unavailable, "service %s: this copy is damaged", name)
		}
		if err := v.Check(); err != nil {
			return err
		}
	}
	return nil
}
