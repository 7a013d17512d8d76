package repair

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// The hash tree of a large slot can cost a read of the disk for each unflushed key. So both sides of a comparison first
// settle such slots, at the same time. The driver asks for that in a compareOpen that names no service. A release that
// does not know this refuses it as an unknown service, and looks its keys up.

// settleTimeout is how long the driver waits for the flushes of an overloaded disk.
const settleTimeout = 5 * time.Minute

// settleWith settles the large slots of p here and at node.
func (cp *comparer) settleWith(services []*service.Service, p ring.Partition, node ring.NodeID) error {
	var large []string
	for _, svc := range services {
		if v := cp.Slots.Get(svc, p); v != nil && v.Store.IsLarge() {
			large = append(large, svc.Name)
		}
	}
	if len(large) == 0 {
		return nil
	}
	cp.Budget.Await(cp.Ctx) // pays for the trees of the comparison before
	gen := cp.Slots.Ring().Gen(p)
	var theirs error
	var asking sync.WaitGroup
	asking.Go(func() { theirs = cp.askSettle(node, p, gen, large) })
	own := cp.settle(cp.Ctx, large, p, uint64(gen))
	asking.Wait()
	return errors.Join(own, theirs)
}

func (cp *comparer) askSettle(node ring.NodeID, p ring.Partition, gen ring.Gen, services []string) error {
	ctx, cancel := transfer.WhileUp(cp.Ctx, cp.Env, node)
	defer cancel()
	pipe, err := transfer.Dial(ctx, cp.Env, node, wire.OpCompare, p, gen)
	if err != nil {
		return fmt.Errorf("reach %s: %w", node, err)
	}
	defer pipe.Close()
	_, err = pipe.AskJSON(compareOpen{From: cp.Node, Settle: services}, nil, settleTimeout)
	if err != nil && env.AsError(err).Code != wire.Refused {
		return fmt.Errorf("%s: %w", node, err)
	}
	return nil
}

// serveSettle is the other side of askSettle.
func (cp *comparer) serveSettle(ctx context.Context, in *transfer.Inbound, open compareOpen) error {
	if err := cp.admitDriver(ctx, in, open); err != nil {
		return err
	}
	cp.Budget.Await(ctx)
	if err := cp.settle(ctx, open.Settle, in.Partition(), in.First.Gen); err != nil {
		return err
	}
	return in.Accept(nil)
}

// settle settles those of the services' slots that are in use, and can be compared at gen.
func (cp *comparer) settle(ctx context.Context, services []string, p ring.Partition, gen uint64) (failed error) {
	for _, name := range services {
		svc, err := cp.ServiceNamed(name)
		if err != nil {
			return err
		}
		side := &comparedSlot{Needs: cp.Needs, svc: svc, p: p, gen: gen}
		if v := cp.Slots.Get(svc, p); v != nil && !cp.Slots.Moving(p) && side.still() == nil {
			failed = errors.Join(failed, v.Store.Settle(ctx))
		}
	}
	return failed
}
