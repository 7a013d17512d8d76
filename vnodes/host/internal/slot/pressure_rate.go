package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Replication is what a log knows of how well its entries get stored.
type Replication struct {
	Leads   bool
	Stalled bool                   // a command has waited long for its commit
	Lagging [ring.MaxReplicas]bool // by member: it is catching up, as bulk work
}

// wouldBlock reports whether r might block the worker until a flush ends. An exact command writes only to the log.
func (v *Vnode) wouldBlock(r *wire.Request) bool { return !r.Exact && v.env.Valve.Full() }

// isOpenFor reports whether no rate limits r at present.
func (v *Vnode) isOpenFor(r *wire.Request) bool {
	if forCalls(r) {
		return v.env.Valve.HasRoomFor(0)
	}
	return v.env.Valve.Open()
}

// roomLeft falls from 1 to 0 as the memtables fill. It scales the rate and the steps of deferred calls, which would
// otherwise use up the room early in a long flush.
func (v *Vnode) roomLeft() float64 { return 1 - v.env.Valve.Level() }

// endsStep reports whether a step or a delivery that has written so many bytes must leave its other calls for later.
func (v *Vnode) endsStep(written int) bool {
	return float64(written) > pacedStep*v.roomLeft() && !v.env.Valve.HasRoomFor(written)
}

// claimDisk returns 0 if r may run now. Otherwise it returns when to ask again. Worker only.
func (v *Vnode) claimDisk(class writeClass, r *wire.Request, now time.Time) time.Duration {
	var log Replication
	if r.Exact {
		log = v.JoinLog().Replication()
	}
	switch {
	case r.Exact && !log.Leads: // r is only redirected
		return 0
	case v.wouldBlock(r):
		return pressure.Recheck
	case class == replicaWrite:
		return 0
	case class == finishingWrite && !v.May(admission.Backlog): // a backup waits for these, and lets no others begin
		return 0
	case forCalls(r):
		rate := min(v.allowedRate(r, &log), v.env.Valve.BacklogShare())
		return v.disk.buckets[class].Wait(rate*pressure.Rate(v.roomLeft()), now)
	case class != bulkWrite:
		return v.disk.buckets[class].Wait(v.allowedRate(r, &log), now)
	}
	taken := v.env.Valve.TakeBulkCommand(v.allowedRate(r, &log), len(r.Call.Body), r.Exact)
	if !taken {
		return pressure.Recheck
	}
	return 0
}

// chargeDisk accounts for what a command has written. Worker only.
func (v *Vnode) chargeDisk(r *wire.Request, writes []storage.Write) {
	if v.isOpenFor(r) {
		return
	}
	switch class := v.classOf(r); {
	case class == callerWrite:
		v.disk.buckets[class].Lend(costOf(writes))
	case class < bulkWrite:
		v.disk.buckets[class].Charge(costOf(writes))
	}
}

func costOf(writes []storage.Write) int {
	bytes := 0
	for i := range writes {
		bytes += len(writes[i].Key) + len(writes[i].Record.Value)
	}
	return pressure.Cost(len(writes), bytes)
}

// allowedRate is how fast this vnode may run commands like r: no faster than its own disk allows, nor than the disks of
// as many replicas as must store r.
//
// While its own disk is at its limit too, it also waits for the other replicas. Their disks are about as fast, so one
// that is behind would otherwise stay so for as long as the overload lasts, and the next failure would stop the partition.
func (v *Vnode) allowedRate(r *wire.Request, log *Replication) pressure.Rate {
	valve, voting := v.env.Valve, v.Gate().Voting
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
		if m.Node == v.env.Node || !v.env.Config.Up(m.Node) {
			continue
		}
		share := valve.ShareOf(string(m.Node))
		if log.Lagging[i] {
			others = append(others, 0)
			share = pressure.WhileCatchingUp(share)
		} else {
			others = append(others, share)
		}
		if valve.Pressed() && share > 0 && !v.env.Config.Avoided(m.Node) {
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
