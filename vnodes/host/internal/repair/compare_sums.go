package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Most slots equal their replicas. So the driver first sends a checksum of each service's hash tree, all in one
// compareOpen that names no service, and opens a comparison only for those that differ. A release that does not know
// this refuses it as an unknown service, and is then asked about each one.

// sumsAnswer answers a compareOpen with sums.
type sumsAnswer struct {
	Equal  []string          `json:"equal,omitempty"`
	Failed map[string]string `json:"failed,omitempty"` // why a service cannot be compared now
}

// differing returns the services whose records of p may differ at node. It leaves out those that cannot be compared now,
// and failed says why.
func (cp *comparer) differing(services []*service.Service, p ring.Partition, node ring.NodeID) (differ []*service.Service, failed error) {
	gen := cp.Slots.Ring().Gen(p)
	if err := cp.Slots.PinRing(); err != nil { // pins the ring's GC watermarks
		return nil, err
	}
	sums := make(map[string]uint64)
	for _, svc := range services {
		sum, err := cp.treeSum(svc.Name, p, uint64(gen))
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		sums[svc.Name] = sum
		differ = append(differ, svc)
	}
	if len(differ) == 0 {
		return nil, failed
	}
	answer, err := cp.askSums(node, p, gen, sums)
	if err != nil {
		return nil, errors.Join(failed, err)
	}
	for _, why := range answer.Failed {
		failed = errors.Join(failed, fmt.Errorf("%s: %s", node, why))
	}
	decided := func(svc *service.Service) bool {
		return slices.Contains(answer.Equal, svc.Name) || answer.Failed[svc.Name] != ""
	}
	return slices.DeleteFunc(differ, decided), failed
}

// askSums returns an empty answer for an older release.
func (cp *comparer) askSums(node ring.NodeID, p ring.Partition, gen ring.Gen, sums map[string]uint64) (answer sumsAnswer, err error) {
	pipe, err := transfer.Dial(cp.Ctx, cp.Env, node, wire.OpCompare, p, gen)
	if err != nil {
		return answer, fmt.Errorf("reach %s: %w", node, err)
	}
	defer pipe.Close()
	_, err = pipe.AskJSON(compareOpen{From: cp.Node, Sums: sums}, &answer, env.StreamTimeout)
	if err != nil && env.AsError(err).Code != wire.Refused {
		return answer, fmt.Errorf("%s: %w", node, err)
	}
	return answer, nil
}

// serveSums is the other side of askSums.
func (cp *comparer) serveSums(ctx context.Context, in *transfer.Inbound, open compareOpen) error {
	if err := cp.admitDriver(ctx, in, open); err != nil {
		return err
	}
	answer := sumsAnswer{Failed: make(map[string]string)}
	for name, theirs := range open.Sums {
		own, err := cp.treeSum(name, in.Partition(), in.First.Gen)
		if err != nil {
			answer.Failed[name] = err.Error()
		} else if own == theirs {
			answer.Equal = append(answer.Equal, name)
		}
	}
	return in.Accept(answer)
}

// treeSum returns the checksum of a slot's hash tree, if the slot can be compared at gen.
func (cp *comparer) treeSum(name string, p ring.Partition, gen uint64) (uint64, error) {
	svc, err := cp.ServiceNamed(name)
	if err != nil {
		return 0, err
	}
	side := &comparedSlot{Needs: cp.Needs, svc: svc, p: p, gen: gen}
	if err := side.begin(); err != nil {
		return 0, err
	}
	tree, err := side.tree()
	if err != nil {
		return 0, err
	}
	var encoded [storage.TreeSize]byte
	return xxhash.Sum64(tree.Append(encoded[:0])), side.still()
}
