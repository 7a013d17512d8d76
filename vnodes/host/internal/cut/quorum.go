package cut

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// stragglerTime is how long the coordinator waits for a node's answer if the others' answers are enough. It grows with
// the distance between nodes.
const stragglerTime = 100 * time.Millisecond

// slot returns the service and partition of slot i.
func (r *round) slot(i int) (*service.Service, ring.Partition) {
	return r.services[i/r.ring.Q()], ring.Partition(i % r.ring.Q())
}

func (r *round) name(i int) string {
	svc, p := r.slot(i)
	return fmt.Sprintf("partition %d of service %s", p, svc.Name)
}

// count returns how many replicas of slot i have reported all bits of want, how many replicas there are, and how many
// make a read quorum. A read quorum intersects every majority, and so has every committed write.
func (r *round) count(i int, want status) (have, of, need int) {
	replicas, need := r.replicas(i)
	for j := range replicas {
		if !replicas[j].CatchingUp && r.status(replicas[j].Node, i)&want == want {
			have++
		}
	}
	return have, len(replicas), need
}

// replicas returns the replicas of slot i, and how many of them make a read quorum.
func (r *round) replicas(i int) (all []ring.Replica, need int) {
	svc, p := r.slot(i)
	all = r.ring.Replicas(p, cmp.Or(r.ring.Policy.Services[svc.Name].Readable(), svc.Replicas(r.ring)))
	return all, len(all) - ring.Majority(len(all)) + 1
}

// status returns what a node has reported of slot i. It adds steady (no operation is half done) if the slot only awaits
// the acknowledgement of messages to services outside the round. The backup then has those messages in their outbox and
// none of their effects, which is consistent.
func (r *round) status(node ring.NodeID, i int) status {
	s := r.reports[node]
	if s == nil {
		return 0
	}
	if s.Slots[i]&awaiting != 0 && len(r.included(s.Awaits[i])) == 0 {
		return s.Slots[i] | steady
	}
	return s.Slots[i]
}

// lacking returns the round's slots for which no read quorum has reported all bits of want. If want includes trusted,
// it also returns those for which a node has lost track of hints: writes that it has accepted for a replica that was
// down.
func (r *round) lacking(want status) (slots []int) {
	for i := range len(r.services) * r.ring.Q() {
		if have, _, need := r.count(i, want); have < need {
			slots = append(slots, i)
		}
	}
	if want&trusted != 0 {
		for _, s := range r.reports {
			slots = append(slots, s.LostHints...)
		}
	}
	slices.Sort(slots)
	return slices.DeleteFunc(slices.Compact(slots), r.skips)
}

// step sends a to all members in parallel, and replaces r.reports with their answers. A member that fails, or is late
// and not needed, takes no further part in the round.
func (r *round) step(a ask) error {
	type answer struct {
		*member
		report *report
		err    error
	}
	a.Epoch = r.ring.Epoch
	answers := make(chan answer, len(r.members))
	for _, m := range r.members {
		r.running.Go(func() {
			report, err := m.ask(r.Part, &a)
			answers <- answer{m, report, err}
		})
	}
	asked := r.members
	newest := r.ring.Epoch
	var failed error
	r.members = nil
	r.reports = make(map[ring.NodeID]*report, len(asked))
	patience := time.NewTicker(r.stragglerWait(&a))
	defer patience.Stop()
	left := len(asked)
	late := false
	for left > 0 && !(late && r.canDoWithout()) {
		select {
		case x := <-answers:
			left--
			if x.err == nil && len(x.report.Slots) == len(r.services)*r.ring.Q() {
				r.members = append(r.members, x.member)
				r.reports[x.node] = x.report
				newest = max(newest, x.report.Epoch)
				continue
			}
			r.Log.Debug("member left out of a round", "peer", x.node, "err", x.err)
			if x.node == r.Node {
				failed = x.err
			}
		case <-patience.C:
			late = true
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	}
	for _, m := range asked {
		if r.reports[m.node] == nil {
			m.cancel()
		}
	}
	if failed != nil || newest == r.ring.Epoch {
		return failed
	}
	return r.refresh(newest)
}

// stragglerWait returns how long step waits for members that no quorum needs. That is long enough for the farthest one,
// because it must still pause new transactions and deliveries. Otherwise the partitions that it leads would never be
// free of them.
func (r *round) stragglerWait(a *ask) time.Duration {
	if a.Open != nil {
		return r.Wait(stragglerTime, roundtrip.Stream)
	}
	return r.Wait(stragglerTime, roundtrip.Call)
}

// canDoWithout reports whether the members that have answered are enough: for every slot, a read quorum of them has all
// recent writes in memory, so no partition would have to be scanned.
func (r *round) canDoWithout() bool { return len(r.lacking(readable|trusted)) == 0 }

// refresh switches the round to a ring of at least that epoch (version), since quorums must be counted in the newest
// ring that any member has.
func (r *round) refresh(epoch ring.Epoch) error {
	if err := r.slots.Fetch(r.ctx, epoch); err != nil {
		return err
	}
	r.ring = r.slots.Ring()
	if r.ring.Epoch < epoch { // a resize has replaced this host, which gets no newer ring
		return wire.Errorf(wire.Unavailable, "the ring has changed in size: try again")
	}
	return nil
}

// unread handles the nodes that have not taken part in the round. If one may hold the only copy of an acknowledged
// write, as a hint for another replica, that write's service is left out. If that is not allowed, the round fails.
func (r *round) unread(want status) error {
	for _, node := range r.Transfers.Others() {
		if r.reports[node] != nil {
			continue
		}
		for i := range len(r.services) * r.ring.Q() {
			svc, p := r.slot(i)
			if have, of, _ := r.count(i, want); have == of || !r.hints.Counted(node, svc, p) || r.skips(i) {
				continue
			}
			err := wire.Errorf(wire.Unavailable, "%s: node %s may hold acknowledged sloppy writes, and does not answer: start it, or remove it from the cluster if its data is lost", r.name(i), node)
			if !r.leaveOut(svc, err.Message) {
				return err
			}
		}
	}
	return nil
}
