package metadata

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Limits bound the transfers of a node. A zero field inherits from the cluster's Limits, and
// those from DefaultLimits. Rates count the bytes of records sent or received; NoLimit turns a
// rate limit off.
type Limits struct {
	In       int   `json:"in,omitempty"`        // open transfers that a node receives at a time
	Out      int   `json:"out,omitempty"`       // open transfers that a node sends at a time
	Pair     int   `json:"pair,omitempty"`      // open transfers between the same two nodes, in one direction
	BytesIn  int64 `json:"bytes_in,omitempty"`  // that a node receives in a second
	BytesOut int64 `json:"bytes_out,omitempty"` // that a node sends in a second
}

// NoLimit is a rate without bound.
const NoLimit int64 = -1

// Bounds of Limits. A rate that is lower would have the streams time out.
const (
	maxTransfers = 1024
	minRate      = 256 << 10
)

// DefaultLimits apply where no limit is set.
func DefaultLimits() Limits {
	return Limits{In: 16, Out: 16, Pair: 8, BytesIn: NoLimit, BytesOut: NoLimit}
}

// or is l with the values of rest where it has none.
func (l Limits) or(rest Limits) Limits {
	l.In = cmp.Or(l.In, rest.In)
	l.Out = cmp.Or(l.Out, rest.Out)
	l.Pair = cmp.Or(l.Pair, rest.Pair)
	l.BytesIn = cmp.Or(l.BytesIn, rest.BytesIn)
	l.BytesOut = cmp.Or(l.BytesOut, rest.BytesOut)
	return l
}

func (l *Limits) check() error {
	for _, n := range []int{l.In, l.Out, l.Pair} {
		if n < 0 || n > maxTransfers {
			return wire.Errorf(wire.BadRequest, "%d transfers at a time: give 1 to %d", n, maxTransfers)
		}
	}
	for _, n := range []int64{l.BytesIn, l.BytesOut} {
		if n != 0 && n != NoLimit && n < minRate {
			return wire.Errorf(wire.BadRequest, "%d bytes in a second: give at least %d, or %d for no limit", n, minRate, NoLimit)
		}
	}
	return nil
}

// LimitsOf are the limits of a node; of the cluster if node is empty.
func (s *State) LimitsOf(node ring.NodeID) Limits {
	l := DefaultLimits()
	if s.Limits != nil {
		l = s.Limits.or(l)
	}
	return s.NodeLimits[node].or(l)
}

// SetLimits sets the non-zero fields of change, for a node or, if node is empty, the cluster.
// With reset, earlier settings are cleared first.
func SetLimits(node ring.NodeID, change Limits, reset bool) Command {
	return Command{Op: opLimits, Node: node, Limits: &change, Reset: reset}
}

// limits changes the limits of transfers. Open transfers continue.
func (s *State) limits(node ring.NodeID, change *Limits, reset bool) (bool, error) {
	if change == nil {
		return false, wire.Errorf(wire.BadRequest, "which limits?")
	}
	if err := change.check(); err != nil {
		return false, err
	}
	var old Limits
	if node != "" {
		m, err := s.known(node)
		if err != nil {
			return false, err
		}
		if m.Gone() {
			return false, wire.Errorf(wire.Refused, "node %s has left", m.Name)
		}
		old = s.NodeLimits[node]
	} else if s.Limits != nil {
		old = *s.Limits
	}
	next := change.or(old)
	if reset {
		next = *change
	}
	switch {
	case next == old:
		return false, nil
	case node == "":
		s.Limits = &next
	default:
		s.NodeLimits = withEntry(s.NodeLimits, node, next)
		if next == (Limits{}) {
			delete(s.NodeLimits, node)
		}
	}
	return true, nil
}

// millis converts t for the State. Such times are the proposer's wall clock, and only informational.
func millis(t time.Time) int64 { return t.UnixMilli() }
