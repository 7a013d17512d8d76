package cut

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// One service whose handler hangs, or whose partition has no quorum, must not stop the backups of all others. So a round
// may leave a service out. It leaves out all of its partitions, so that what the reader has of that service stays an
// earlier cut. The nodes keep the service's tails, so that a later round can catch up. Only the first round that meets the
// trouble waits long for it to end.

const (
	unreadableTime = 2500 * time.Millisecond // longer than a failover, and too short for a gap in the archive
	busyTime       = 5 * time.Second         // for a service to become quiescent
	retryEvery     = 10 * time.Second        // between two costly tries to include a service again

	// A backup cannot catch up later, so it waits longer. Its command gives up on a node that is silent for a minute.
	backupBusyTime = 50 * time.Second

	failoverTrips = 16 // round trips in which a partition gets a new leader, and its replicas are current
)

// findServices looks the round's services up. One that this node does not run has no code.
func (r *round) findServices() error {
	r.out = make(map[*service.Service]*lack.LeftOut)
	r.owed = make(map[*service.Service]bool)
	for _, name := range r.Request.Services {
		svc, err := r.ServiceNamed(name)
		if err != nil {
			absence, known := r.Scope.Absent[name]
			if !known {
				return err
			}
			svc = service.Bare(name, absence.Replicas)
		}
		r.services = append(r.services, svc)
		before, _ := lack.Find(r.Lacks, name)
		r.owed[svc] = !before.Reread.IsZero()
	}
	return nil
}

// skips reports whether the round does without slot i.
func (r *round) skips(i int) bool {
	svc, _ := r.slot(i)
	return r.out[svc] != nil || r.unused(i)
}

// unused reports whether a read quorum of slot i has never run its service. No majority has acknowledged a write then,
// so the reader lacks nothing.
func (r *round) unused(i int) bool {
	svc, _ := r.slot(i)
	never := r.Scope.Absent[svc.Name].Never
	if len(never) == 0 {
		return false
	}
	replicas, need := r.replicas(i)
	for _, x := range replicas {
		if !x.CatchingUp && slices.Contains(never, x.Node) && r.status(x.Node, i) == 0 {
			need--
		}
	}
	return need <= 0
}

// includes reports whether the round has a slot of its nth service.
func (r *round) includes(n int) bool {
	for p := range r.ring.Q() {
		if !r.skips(n*r.ring.Q() + p) {
			return true
		}
	}
	return false
}

// included returns the round's services among ids, without those that are left out.
func (r *round) included(ids []uint32) (services []*service.Service) {
	for _, svc := range r.services {
		if r.out[svc] == nil && slices.Contains(ids, svc.ID) {
			services = append(services, svc)
		}
	}
	return services
}

// canLeaveOut reports whether the round may leave out one more service. Trouble of all services fails it.
func (r *round) canLeaveOut() bool {
	left := 0
	for n := range r.services {
		if r.includes(n) {
			left++
		}
	}
	return r.Scope.Partial && left > 1
}

// leaveOut goes on without a service, and reports whether the round may.
func (r *round) leaveOut(svc *service.Service, cause string) bool {
	if r.out[svc] != nil {
		return true
	}
	if !r.canLeaveOut() {
		return false
	}
	l, lacked := lack.Find(r.Lacks, svc.Name)
	if !lacked {
		l.Lack = lack.Lack{Service: svc.Name, Since: r.Scope.Since}
		r.Log.Warn("a backup or the archive goes on without a service", "service", svc.Name, "err", cause)
	}
	if !r.owed[svc] {
		l.Reread = time.Time{}
	}
	l.Lack.Cause = cause
	r.out[svc] = &l
	return true
}

// replicaTime is how long the round waits for a quorum of current replicas. A node that returns takes part only in the
// next round, so a backup asks again instead of waiting longer.
func (r *round) replicaTime() time.Duration {
	if !r.canLeaveOut() || r.Archive == "" {
		return r.Wait(answerTime, failoverTrips)
	}
	return r.Wait(unreadableTime, failoverTrips)
}

// patience is how long the round waits for services to become quiescent.
func (r *round) patience() time.Duration {
	switch {
	case !r.canLeaveOut():
		return slowTime
	case r.Archive == "":
		return backupBusyTime - 2*(r.hold.limit()-holdTime) // the last hold and its rest must fit too
	}
	return min(max(r.Wait(busyTime, cutTries*roundtrip.Hold), r.Every), slowTime)
}

// leaveOutHopeless leaves out the services that are not worth a wait: those that this node has no code to merge, and
// those whose trouble an earlier round has found.
func (r *round) leaveOutHopeless() error {
	for _, i := range r.lacking(readable) {
		svc, _ := r.slot(i)
		if _, lacked := lack.Find(r.Lacks, svc.Name); lacked || svc.Proto == nil {
			r.leaveOut(svc, r.whyUnreadable(i))
		}
	}
	for n, svc := range r.services {
		before, _ := lack.Find(r.Lacks, svc.Name)
		switch wait := before.Reread.Sub(r.Now()); {
		case !r.includes(n):
		case svc.Proto == nil:
			cause := r.Scope.Absent[svc.Name].Cause + ", and the node that is asked must run it"
			if !r.leaveOut(svc, cause) {
				return wire.Errorf(wire.Unavailable, "%s", cause)
			}
		case wait > 0 && wait <= retryEvery:
			r.leaveOut(svc, before.Lack.Cause)
		}
	}
	return nil
}

func (r *round) whyUnreadable(i int) string {
	svc, _ := r.slot(i)
	have, _, need := r.count(i, readable|current)
	why := fmt.Sprintf("%s has %d replicas that are up to date and can be read, and needs %d", r.name(i), have, need)
	if absence, ok := r.Scope.Absent[svc.Name]; ok {
		return absence.Cause + ": " + why
	}
	return why
}

// toReread returns the slots whose records must be read.
func (r *round) toReread() []int {
	slots := r.lacking(readable | trusted | current)
	for i := range len(r.services) * r.ring.Q() {
		if svc, _ := r.slot(i); r.owed[svc] && !r.skips(i) {
			slots = append(slots, i)
		}
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// needsReread notes that the tails of a service that is left out no longer have all its writes.
func (r *round) needsReread(svc *service.Service, pause time.Duration) {
	l := r.out[svc]
	if l == nil {
		return
	}
	if pause > 0 || l.Reread.IsZero() {
		l.Reread = r.Now().Add(pause).UTC()
	}
}

// readFailed leaves out a service whose records cannot be read or merged. It returns err while the archive is recent
// enough to try the whole round again.
func (r *round) readFailed(svc *service.Service, err error) error {
	_, lacked := lack.Find(r.Lacks, svc.Name)
	recent := !lacked && r.Now().Sub(r.Scope.Since) < r.Every+r.Wait(busyTime, 2*cutTries*roundtrip.Hold)
	if recent || r.ctx.Err() != nil {
		return err
	}
	if !r.leaveOut(svc, fmt.Sprintf("its records cannot be read: %.300v", err)) {
		return err
	}
	r.needsReread(svc, retryEvery)
	return nil
}

// blame has the services that keep a round from being a cut, each with the reason.
type blame map[*service.Service]string

// narrowed returns the services that both b and now blame, so that a service which is busy only for a moment is not left
// out. A nil b is the state before the first look.
func (b blame) narrowed(now blame) blame {
	if b == nil {
		return now
	}
	maps.DeleteFunc(b, func(svc *service.Service, _ string) bool { return now[svc] == "" })
	return b
}

// blame says which services keep slots from being as wanted. A sender that only waits for a receipt is not at fault.
func (r *round) blame(want status) blame {
	all := blame{}
	for _, i := range slices.Backward(r.lacking(want)) {
		var awaited []uint32
		var seen status
		for _, s := range r.reports {
			awaited = append(awaited, s.Awaits[i]...)
			seen |= s.Slots[i]
		}
		svc, _ := r.slot(i)
		switch targets := r.included(awaited); {
		case seen&stuck != 0:
			all[svc] = "a handler in " + r.name(i) + " does not return"
		case len(targets) == 0:
			all[svc] = "a transaction or a delivery of messages in " + r.name(i) + " does not end"
		default:
			for _, target := range targets {
				all[target] = "it does not answer the messages of service " + svc.Name + ": a handler is slow or hangs, or a partition has no leader"
			}
		}
	}
	return all
}

// leaveOutStillBusy leaves out, without waiting for the end of the hold, each busy service that has made a whole hold fail
// within the last retryEvery. Another whole hold for it would delay the operations of all other services.
func (r *round) leaveOutStillBusy(busy blame) {
	for _, svc := range r.services {
		before, _ := lack.Find(r.Lacks, svc.Name)
		if busy[svc] != "" && r.Now().Sub(before.Held).Abs() < retryEvery {
			r.leaveOut(svc, busy[svc])
		}
	}
}

// leaveOutBusy is called after a hold that has ended without a cut. It leaves out the services that were to blame, and
// reports whether there was one. While the round still has time to wait (patient), it leaves out only those that the
// previous round left out too, and none if rounds are far apart.
func (r *round) leaveOutBusy(busy blame, patient bool) (some bool) {
	for _, svc := range r.services {
		_, lacked := lack.Find(r.Lacks, svc.Name)
		justTried := lacked && r.Every == 0
		waits := patient && !justTried
		if busy[svc] == "" || r.out[svc] != nil || waits {
			continue
		}
		if r.leaveOut(svc, busy[svc]) {
			r.out[svc].Held = r.Now().UTC()
			some = true
		}
	}
	return some
}

// noCut says why slot i has kept a round from being a cut.
func (r *round) noCut(i int, usable status) error {
	if slices.Contains(r.lacking(usable), i) {
		return wire.Errorf(wire.Unavailable, "the replicas of %s keep changing: try again", r.name(i))
	}
	return wire.Errorf(wire.Busy, "a transaction or a delivery of messages in %s does not end within %v, although enough of its replicas answer: %s, and try again",
		r.name(i), r.hold.limit().Round(time.Millisecond), r.busyAdvice())
}

// busyAdvice names what may keep a slot from becoming quiescent.
func (r *round) busyAdvice() string {
	for _, node := range r.Transfers.Others() {
		if r.reports[node] == nil {
			return "node " + string(node) + " is down or has answered too late; see ringcore cluster status"
		}
	}
	return "see ringcore cluster status for a slow handler or node, look for a client that stalls in a transaction"
}
