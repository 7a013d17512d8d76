package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Replication is what a log knows of how well its entries get stored.
type Replication struct {
	Leads   bool
	Stalled bool                   // a command has waited long for its commit
	Lagging [ring.MaxReplicas]bool // by member: it is catching up, as bulk work
}

// writeRates says how fast a vnode may write while a disk is behind, and keeps account of what it has written. Callers
// and finishing work have a bucket each, so that neither can use up the other's rate. Bulk work shares one with the
// whole node, in the valve. Worker only.
type writeRates struct {
	env     *env.Env
	buckets [bulkWrite]pressure.Bucket

	modest    pressure.Allowance // see passQueue
	usualCost int                // that of a long write, until as many bytes of shorter ones have followed
}

// wouldBlock reports whether r might block the worker until a flush ends. An exact command writes only to the log.
func (w *writeRates) wouldBlock(r *wire.Request) bool { return !r.Exact && w.env.Valve.Full() }

// isOpenFor reports whether no rate limits r at present.
func (w *writeRates) isOpenFor(r *wire.Request) bool {
	if forCalls(r) {
		return w.env.Valve.HasRoomFor(0)
	}
	return w.env.Valve.Open()
}

// roomLeft falls from 1 to 0 as the memtables fill. It scales the rate and the steps of deferred calls, which would
// otherwise use up the room early in a long flush.
func (w *writeRates) roomLeft() float64 { return 1 - w.env.Valve.Level() }

// endsStep reports whether a step or a delivery that has written so many bytes must leave its other calls for later.
func (w *writeRates) endsStep(written int) bool {
	return float64(written) > pacedStep*w.roomLeft() && !w.env.Valve.HasRoomFor(written)
}

// claim returns 0 if the rate of its class lets the command r run now. Otherwise it returns when to ask again.
func (w *writeRates) claim(class writeClass, r *wire.Request, voting *voting, log *Replication, now time.Time) time.Duration {
	rate := w.allowed(r, voting, log)
	leaderless := !r.Exact && voting != nil && voting.Voters() > 1
	switch {
	case class == callerWrite && leaderless && rate < pressure.Unlimited:
		return w.buckets[class].Wait(rate/pressure.Rate(voting.Voters()), now) // each may coordinate writes to the same stores
	case forCalls(r):
		rate = min(rate, w.env.Valve.BacklogShare())
		return w.buckets[class].Wait(rate*pressure.Rate(w.roomLeft()), now)
	case class != bulkWrite:
		return w.buckets[class].Wait(rate, now)
	}
	taken := w.env.Valve.TakeBulkCommand(rate, len(r.Call.Body), r.Exact)
	if !taken {
		return pressure.Recheck
	}
	return 0
}

// charge accounts for a command that has run. Bulk work has paid in claim.
func (w *writeRates) charge(class writeClass, cost int) {
	switch {
	case class == callerWrite:
		w.buckets[class].Lend(cost)
	case class < bulkWrite:
		w.buckets[class].Charge(cost)
	}
}

func costOf(writes []storage.Write) int {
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
func (w *writeRates) allowed(r *wire.Request, voting *voting, log *Replication) pressure.Rate {
	valve := w.env.Valve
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
		if m.Node == w.env.Node || !w.env.Config.Up(m.Node) {
			continue
		}
		share := valve.ShareOf(string(m.Node))
		if log.Lagging[i] {
			others = append(others, 0)
			share = pressure.WhileCatchingUp(share)
		} else {
			others = append(others, share)
		}
		if valve.Pressed() && share > 0 && !w.env.Config.Avoided(m.Node) {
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
