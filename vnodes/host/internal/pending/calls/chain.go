package calls

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Chain ties a call to the caller's command that it descends from. The calls which that command makes itself have the
// zero Chain, which is not stored.
type Chain struct {
	Root uint32 // tells chains apart
	Rank uint8  // how many tasks of the chain have ended before this call, modulo ranks; higher ones go first

	OfGroup bool // the call is a task, and Root stands for its Group instead
}

const (
	// ranks is after how many tasks a chain goes to the back of the line, since it may never end.
	ranks = 64
	// resumedRank is the rank of work which a caller continues. How far that work has come is unknown.
	resumedRank = 16
)

// KeepsChains reports whether all members read a Chain.
func (store Store) KeepsChains() bool {
	return store.Tx.Capability(taskcall.Capability) >= taskcall.RelayVersion
}

// NextChain returns the chain of the calls that c's command makes. If c has none, or counts against a group, a chain begins.
// It is shared by the calls
// that one key has made in the same second, which usually covers those of one command.
func (c *Call) NextChain() Chain {
	if c.Chain != (Chain{}) && !c.Chain.OfGroup {
		return c.Chain
	}
	maker := c.Key
	if len(c.From) == SignedSize {
		maker = c.From
	}
	second := cmp.Or(c.Number, c.ID) / 1e6
	return Chain{Root: max(uint32(xxhash.Sum64(maker)+second), 1), Rank: c.Chain.Rank}
}

// AfterTask returns ch with one more task ended.
func (ch Chain) AfterTask() Chain { return Chain{Root: ch.Root, Rank: (ch.Rank + 1) % ranks} }

// Resumed returns ch as the continuation of work that has waited for a caller.
func (ch Chain) Resumed() Chain { return Chain{Root: ch.Root, Rank: resumedRank} }

const (
	// watchedFrom is the size of a partition's backlog from which it looks for large chains.
	watchedFrom = 1 << 20
	// largeChain is the size from which a chain has room of its own, beside the backlog.
	largeChain = MaxPending / 8
)

// chainSizes is the largest chains of a partition.
type chainSizes [4]chainSize

// large is the bytes of the chains that have room of their own.
func (cs *chainSizes) large() (bytes int64) {
	for _, listed := range cs {
		if listed.bytes >= largeChain {
			bytes += listed.bytes
		}
	}
	return bytes
}

// sizes lists the roots that have the most bytes in a partition. A root that is not listed wears the smallest entry down and
// then takes its place, as in a majority vote. So a size may be too low, but never too high.
type sizes []chainSize

type chainSize struct{ root, bytes int64 }

func (cs sizes) find(ch Chain) *chainSize {
	for i := range cs {
		if cs[i].root == int64(ch.Root) {
			return &cs[i]
		}
	}
	return nil
}

// add wears down no entry that has reached the size large.
func (cs sizes) add(ch Chain, bytes, large int64) {
	if listed := cs.find(ch); listed != nil {
		listed.bytes += bytes
		return
	}
	smallest := &cs[0]
	for i := range cs {
		if cs[i].bytes < smallest.bytes {
			smallest = &cs[i]
		}
	}
	switch {
	case smallest.bytes <= bytes:
		*smallest = chainSize{int64(ch.Root), bytes}
	case smallest.bytes < large:
		smallest.bytes -= bytes
	}
}

func (cs sizes) remove(ch Chain, bytes int64) {
	listed := cs.find(ch)
	if listed == nil {
		return
	}
	listed.bytes -= bytes
	if listed.bytes <= 0 {
		*listed = chainSize{}
	}
}

func (cs sizes) of(ch Chain) int64 {
	if listed := cs.find(ch); listed != nil {
		return listed.bytes
	}
	return 0
}
