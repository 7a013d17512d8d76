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
	Survey   bool     `json:"survey,omitempty"` // the asker only wants the Holding of one service, which is then the answer
}

// Holding says how much of its records a replica has.
type Holding string

// The holdings. An older node tells only whether it serves.
const (
	HoldsAll    Holding = "all"
	HoldsFlawed Holding = "flawed" // all but those that are damaged; see slot.State.Flawed
	HoldsLess   Holding = "less"   // it may lack any record
)

// HoldingOf returns the Holding of a slot whose file opens.
func HoldingOf(slots *slot.Table, v *slot.Vnode) Holding {
	s, gate := slots.State(v.ID), v.Gate()
	retiring := gate.Decide(admission.Lead).Runs() // it answers no reads, but has all records
	switch {
	case s.Flawed:
		return HoldsFlawed
	case s.Stage != slot.Intact, gate.TakesCopy() && !retiring:
		return HoldsLess
	}
	return HoldsAll
}

// Confirm returns nil if node serves p with verified data. A node deletes a copy only after that. If
// node knows a newer ring, confirm fetches it.
func Confirm(ctx context.Context, slots *slot.Table, svc *service.Service, r *ring.Ring, p ring.Partition, node ring.NodeID) error {
	pp, err := Dial(ctx, slots.Env, node, wire.OpConfirm, p, r.Gen(p))
	if err != nil {
		return err
	}
	return askConfirm(ctx, slots, pp, confirmOpen{Services: []string{svc.Name}}, nil)
}

// AskHolding returns the Holding of node's replica of p. An error means that it is not known.
func AskHolding(ctx context.Context, slots *slot.Table, svc *service.Service, p ring.Partition, node ring.NodeID) (Holding, error) {
	if !slots.Config.Up(node) {
		return "", errors.New("it is down")
	}
	pp, err := Dial(ctx, slots.Env, node, wire.OpConfirm, p, slots.Ring().Gen(p))
	if err != nil {
		return "", err
	}
	holding := HoldsAll
	err = askConfirm(ctx, slots, pp, confirmOpen{Services: []string{svc.Name}, Survey: true}, &holding)
	if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code == wire.Unavailable || e.Code == wire.NotReadable || e.Code == wire.Corrupt) {
		return HoldsLess, nil
	}
	return holding, err
}

// askConfirm asks the question, and closes pp.
func askConfirm(ctx context.Context, slots *slot.Table, pp *Pipe, q confirmOpen, answer any) error {
	defer pp.Close()
	_, err := pp.AskJSON(q, answer, 5*time.Second)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.Stale {
		err = errors.Join(err, slots.Fetch(ctx, ring.Epoch(e.Epoch)))
	}
	return err
}

// ServeConfirm serves a stream of OpConfirm.
func ServeConfirm(ctx context.Context, slots *slot.Table, in *Inbound) error {
	return Answer(ctx, in, func(ctx context.Context, q *confirmOpen) (any, error) {
		if err := checkGen(ctx, slots, in); err != nil {
			return nil, err
		}
		if q.Survey && len(q.Services) == 1 {
			return ownHolding(slots, q.Services[0], in.Partition())
		}
		return nil, checkServing(slots, in.Partition(), q.Services)
	})
}

// checkGen returns nil if this node has exactly the asker's gen. With another replica list the asker may be wrong about
// which copy is to go.
func checkGen(ctx context.Context, slots *slot.Table, in *Inbound) error {
	if err := slots.Failpoint(wire.TargetConfirming); err != nil {
		return err
	}
	if err := slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	if have := uint64(slots.Ring().Gen(in.Partition())); have != in.First.Gen {
		return wire.Errorf(wire.Stale, "gen %d is in force here, not %d", have, in.First.Gen)
	}
	return nil
}

// openSlot returns the vnode of a slot, with its newest gate.
func openSlot(slots *slot.Table, name string, p ring.Partition) (*slot.Vnode, error) {
	svc, err := slots.ServiceNamed(name)
	if err != nil {
		return nil, err
	}
	v, err := slots.Open(svc, p, 0)
	if err != nil {
		return nil, err
	}
	v.Do(func(slot.Turn) {}) // a new gate may be on its way
	return v, nil
}

func ownHolding(slots *slot.Table, name string, p ring.Partition) (Holding, error) {
	v, err := openSlot(slots, name, p)
	if err != nil {
		return "", err
	}
	return HoldingOf(slots, v), v.Check()
}

// checkServing returns nil if this node serves the partition with verified data.
func checkServing(slots *slot.Table, p ring.Partition, services []string) error {
	for _, name := range services {
		v, err := openSlot(slots, name, p)
		if err != nil {
			return err
		}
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
