package diskqueue

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// pacedStep is the bytes after which a step or a delivery begins no further call, while writes are paced.
const pacedStep = 16 << 10

// Replication is what a log knows of how well its entries get stored.
type Replication struct {
	Leads   bool
	Stalled bool                   // a command has waited long for its commit
	Lagging [ring.MaxReplicas]bool // by member: it is catching up, as bulk work
}

// Rates says how fast a vnode may write while a disk is behind, and keeps account of what it has written. Callers
// and finishing work have a bucket each, so that neither can use up the other's rate. Bulk work shares one with the
// whole node, in the valve. Worker only.
type Rates struct {
	Env     *env.Env
	buckets [Bulk]pressure.Bucket

	modest    pressure.Allowance // see PassModest
	usualCost int                // that of a long write, until as many bytes of shorter ones have followed
}

// WouldBlock reports whether r might block the worker until a flush ends. An exact command writes only to the log.
func (w *Rates) WouldBlock(r *wire.Request) bool { return !r.Exact && w.Env.Valve.Full() }

// IsOpenFor reports whether no rate limits r at present.
func (w *Rates) IsOpenFor(r *wire.Request) bool {
	if r.Ticket().Class == waiting.Deferred {
		return w.Env.Valve.HasRoomFor(0)
	}
	return w.Env.Valve.Open()
}

// roomLeft falls from 1 to 0 as the memtables fill. It scales the rate and the steps of deferred calls, which would
// otherwise use up the room early in a long flush.
func (w *Rates) roomLeft() float64 { return 1 - w.Env.Valve.Level() }

// EndsStep reports whether a step or a delivery that has written so many bytes must leave its other calls for later.
func (w *Rates) EndsStep(written int) bool {
	return float64(written) > pacedStep*w.roomLeft() && !w.Env.Valve.HasRoomFor(written)
}

// Claim returns 0 if the rate of its class lets the command r run now. Otherwise it returns when to ask again.
func (w *Rates) Claim(class Class, r *wire.Request, voting *consensus.Config, log *Replication, now time.Time) time.Duration {
	rate := w.allowed(r, voting, log)
	leaderless := !r.Exact && voting != nil && voting.Voters() > 1
	switch {
	case class == Callers && leaderless && rate < pressure.Unlimited:
		return w.buckets[class].Wait(rate/pressure.Rate(voting.Voters()), now) // each may coordinate writes to the same stores
	case r.Ticket().Class == waiting.Deferred:
		rate = min(rate, w.Env.Valve.BacklogShare())
		return w.buckets[class].Wait(rate*pressure.Rate(w.roomLeft()), now)
	case class != Bulk:
		return w.buckets[class].Wait(rate, now)
	}
	taken := w.Env.Valve.TakeBulkCommand(rate, len(r.Call.Body), r.Exact)
	if !taken {
		return pressure.Recheck
	}
	return 0
}

// Note accounts for what a command has written.
func (w *Rates) Note(r *wire.Request, writes []storage.Write) {
	cost := CostOf(writes)
	w.usualCost = max(cost, w.usualCost-cost)
	if !w.IsOpenFor(r) {
		w.charge(ClassOf(r), cost)
	}
}

// charge takes a cost from the bucket of its class. Bulk work has paid in Claim.
func (w *Rates) charge(class Class, cost int) {
	switch {
	case class == Callers:
		w.buckets[class].Lend(cost)
	case class < Bulk:
		w.buckets[class].Charge(cost)
	}
}

// CostOf is what writes count for in a rate.
func CostOf(writes []storage.Write) int {
	bytes := 0
	for i := range writes {
		bytes += len(writes[i].Key) + len(writes[i].Record.Value)
	}
	return pressure.Cost(len(writes), bytes)
}

// allowed is how fast this vnode may run commands like r: no faster than its own disk allows, nor than the disks of
// as many replicas as must store r.
//
// While its own disk is at its limit too, it also waits for the other replicas. Their disks are about as fast, so one
// that is behind would otherwise stay so for as long as the overload lasts, and the next failure would stop the partition.
func (w *Rates) allowed(r *wire.Request, voting *consensus.Config, log *Replication) pressure.Rate {
	valve := w.Env.Valve
	rate := valve.Share()
	if voting == nil || valve.Open() {
		return rate
	}
	if log.Stalled {
		return 0
	}
	voters := voting.Voters()
	others := make([]pressure.Rate, 0, ring.MaxReplicas)
	for i, m := range voting.Members[:voters] {
		if m.Node == w.Env.Node || !w.Env.Config.Up(m.Node) {
			continue
		}
		share := valve.ShareOf(string(m.Node))
		if log.Lagging[i] {
			others = append(others, 0)
			share = pressure.WhileCatchingUp(share)
		} else {
			others = append(others, share)
		}
		if valve.Pressed() && share > 0 && !w.Env.Config.Avoided(m.Node) {
			rate = min(rate, max(share, valve.LeastShare()))
		}
	}
	needed := min(max(r.Call.Copies(voters), ring.Majority(voters))-1, len(others))
	if needed <= 0 {
		return rate
	}
	slices.Sort(others)
	return min(rate, others[len(others)-needed])
}
