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

// stragglerTime is how long a step waits for a member that the round can do without. It grows with the distance between
// nodes.
const stragglerTime = 100 * time.Millisecond

// slot returns the service and partition of slot i.
func (r *round) slot(i int) (*service.Service, ring.Partition) {
	return r.services[i/r.ring.Q()], ring.Partition(i % r.ring.Q())
}

func (r *round) name(i int) string {
	svc, p := r.slot(i)
	return fmt.Sprintf("partition %d of service %s", p, svc.Name)
}

// count returns how many replicas of slot i have reported all of want, how many it has, and how many make a read
// quorum: as in a coverage query, those intersect every majority.
func (r *round) count(i int, want status) (have, of, need int) {
	replicas, need := r.replicas(i)
	for j := range replicas {
		if !replicas[j].CatchingUp && r.status(replicas[j].Node, i)&want == want {
			have++
		}
	}
	return have, len(replicas), need
}

// replicas returns those of slot i, and the size of their read quorum.
func (r *round) replicas(i int) (all []ring.Replica, need int) {
	svc, p := r.slot(i)
	all = r.ring.Replicas(p, cmp.Or(r.ring.Policy.Services[svc.Name].Readable(), svc.Replicas(r.ring)))
	return all, len(all) - ring.Majority(len(all)) + 1
}

// status returns what a node has reported of slot i. A slot counts as steady if it only awaits the receipts of messages to
// services outside the round. The reader gets those messages in their outbox, and none of their effects, so they are not
// half done.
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

// lacking returns the round's slots for which no read quorum has reported all bits of want. If want includes trusted, it
// also returns those for which a node has lost hints.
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

// step has all members take a step, and replaces the reports. A member that fails, or is late and not needed, takes
// no further part in the round.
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

// stragglerWait is long enough for the farthest member. Its replicas may not be needed, but its hold is: the partitions
// that it leads would never become quiescent.
func (r *round) stragglerWait(a *ask) time.Duration {
	if a.Open != nil {
		return r.Wait(stragglerTime, roundtrip.Stream)
	}
	return r.Wait(stragglerTime, roundtrip.Call)
}

// canDoWithout reports whether the members that have answered have a trusted read quorum of every slot, so that going on
// without the others causes no reading of records.
func (r *round) canDoWithout() bool { return len(r.lacking(readable|trusted)) == 0 }

// refresh goes on with a ring of that epoch or a later one. Quorums are counted in the newest that any member has.
func (r *round) refresh(epoch ring.Epoch) error {
	if err := r.slots.Fetch(r.ctx, epoch); err != nil {
		return err
	}
	r.ring = r.slots.Ring()
	if r.ring.Epoch < epoch { // this host stays on its last ring when a resize replaces it
		return wire.Errorf(wire.Unavailable, "the ring has changed in size: try again")
	}
	return nil
}

// unread leaves out the services that may have acknowledged writes that are only with members outside the round.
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
