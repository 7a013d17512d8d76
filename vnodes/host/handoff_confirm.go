package host

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// confirmer is both sides of OpConfirm. A node deletes or quarantines a copy only after
// another node has confirmed that it serves the partition.
type confirmer struct {
	*env
	slots     *slotTable
	installer ringSync
}

// confirmOpen asks whether a node serves a partition with verified data: OpConfirm.
type confirmOpen struct {
	Services []string `json:"services"`
}

// ask returns nil if node serves p. If node knows a newer ring, it fetches that.
func (cf *confirmer) ask(ctx context.Context, svc *service, r *ring.Ring, p ring.Partition, node ring.NodeID) error {
	body, err := json.Marshal(confirmOpen{Services: []string{svc.Name}})
	if err != nil {
		return err
	}
	pp, err := cf.peers.dial(ctx, node, wire.OpConfirm, p, r.Gen(p))
	if err != nil {
		return err
	}
	defer pp.close()
	_, err = pp.ask(0, body, 5*time.Second)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Stale {
		err = errors.Join(err, cf.installer.fetch(ctx, ring.Epoch(e.Epoch)))
	}
	return err
}

// answer returns nil if this node serves the partition with verified data at exactly the
// asker's gen. With another replica list the asker may be wrong about which copy is to go.
func (cf *confirmer) answer(ctx context.Context, f *wire.Frame) error {
	var open confirmOpen
	if err := json.Unmarshal(f.Body, &open); err != nil {
		return wire.Errorf(wire.BadRequest, "%v", err)
	}
	if err := cf.failpoint(wire.TargetConfirming); err != nil {
		return err
	}
	if err := cf.installer.fetch(ctx, ring.Epoch(f.Epoch)); err != nil {
		return err
	}
	p := ring.Partition(f.Partition)
	if have := uint64(cf.slots.ring().Gen(p)); have != f.Gen {
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", have, f.Gen)
	}
	for _, name := range open.Services {
		svc := cf.services[wire.ServiceID(name)]
		if svc == nil {
			return wire.Errorf(wire.Refused, "service %s is not registered on this node", name)
		}
		v, werr := cf.slots.open(svc, p, 0)
		if werr != nil {
			return werr
		}
		v.do(func(*vnode) {}) // a new gate may be on its way
		if now := v.gate.Load().phase; now != serving && now != sealed && now != recovering {
			return wire.Errorf(wire.Unavailable, "service %s does not serve here yet", name)
		}
		if cf.slots.damaged(v.id) {
			return wire.Errorf(wire.Unavailable, "service %s: this copy is damaged", name)
		}
		if err := v.check(); err != nil {
			return err
		}
	}
	return nil
}
