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

// One service whose handler hangs, or whose partition has no quorum, must not stop the backups of all others. So a
// round (one collection of recent writes) may leave a service out. It leaves out all of the service's partitions, so
// that the reader (the backup or archive) keeps an earlier, consistent state of it. The nodes keep the service's
// uncollected writes, its tails, so that a later round can catch up. Only the first round that meets the trouble waits
// long for it to end.

const (
	unreadableTime = 2500 * time.Millisecond // the wait for a quorum: longer than a failover, too short to leave a gap in the archive
	busyTime       = 5 * time.Second         // the wait for a service's transactions and deliveries to end
	retryEvery     = 10 * time.Second        // the pause between costly attempts to include a service that was left out

	// backupBusyTime replaces busyTime for a backup, which unlike the archive cannot catch up later. It is below the
	// minute after which the backup command gives up on a silent node.
	backupBusyTime = 50 * time.Second

	failoverTrips = 16 // how many round trips a partition needs to elect a leader and catch its replicas up
)

// findServices resolves the names of the round's services. A service that this node does not run gets a placeholder
// without code.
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

// skips reports whether the round ignores slot i (one partition of one service), because the service is left out or has
// never run there.
func (r *round) skips(i int) bool {
	svc, _ := r.slot(i)
	return r.out[svc] != nil || r.unused(i)
}

// unused reports whether a read quorum of slot i's replicas is on nodes that have never run its service. No majority
// can have acknowledged a write then, so there is nothing to back up.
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

// includes reports whether the round reads any partition of r.services[n].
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

// canLeaveOut reports whether the round may leave out one more service: the request allows that, and another service
// would remain.
func (r *round) canLeaveOut() bool {
	left := 0
	for n := range r.services {
		if r.includes(n) {
			left++
		}
	}
	return r.Scope.Partial && left > 1
}

// leaveOut excludes a service from the round, and records the cause. It returns false if that is not allowed.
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

// replicaTime is how long the round waits for a quorum of replicas that are up to date. A node that comes back cannot
// join a round in progress, so for a backup it is better to fail and begin a new round than to wait longer.
func (r *round) replicaTime() time.Duration {
	if !r.canLeaveOut() || r.Archive == "" {
		return r.Wait(answerTime, failoverTrips)
	}
	return r.Wait(unreadableTime, failoverTrips)
}

// patience is how long the round waits for a moment at which no transaction or delivery is under way.
func (r *round) patience() time.Duration {
	switch {
	case r.Archive == "":
		return backupBusyTime - 2*(r.hold.limit()-holdTime) // leave time for a last hold and the pause after it, if those are longer than usual
	case !r.canLeaveOut():
		return slowTime
	}
	return min(max(r.Wait(busyTime, cutTries*roundtrip.Hold), r.Every), slowTime)
}

// leaveOutHopeless leaves out at once the services that are not worth waiting for: those whose records this node cannot
// merge because it does not run them, and those that are still in the trouble that an earlier round has found.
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

// toReread returns the slots whose stored records must be scanned, because the tails in memory may lack some of their
// writes.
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

// needsReread notes that a later round must scan the records of a service that is left out, because its tails no longer
// have all its writes. That scan waits for at least pause.
func (r *round) needsReread(svc *service.Service, pause time.Duration) {
	l := r.out[svc]
	if l == nil {
		return
	}
	if pause > 0 || l.Reread.IsZero() {
		l.Reread = r.Now().Add(pause).UTC()
	}
}

// readFailed leaves out a service whose records cannot be read or merged. While the archive is only slightly behind, it
// returns err instead, so that the whole round is retried.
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

// blame maps each service that keeps a round from finding a consistent moment to the reason.
type blame map[*service.Service]string

// narrowed returns the services that both b and now blame, so that a service which is busy only for a moment is not
// left out. A nil b stands for no earlier result, and yields now.
func (b blame) narrowed(now blame) blame {
	if b == nil {
		return now
	}
	maps.DeleteFunc(b, func(svc *service.Service, _ string) bool { return now[svc] == "" })
	return b
}

// blame finds the services that keep slots from reaching the status want. If a slot only waits for the acknowledgement
// of messages that it has sent, the receiving service is blamed.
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

// leaveOutStillBusy leaves out at once each busy service for which a hold (a pause of all new transactions and
// deliveries) has already timed out within the last retryEvery. Another whole hold for it would delay all other
// services.
func (r *round) leaveOutStillBusy(busy blame) {
	for _, svc := range r.services {
		before, _ := lack.Find(r.Lacks, svc.Name)
		if busy[svc] != "" && r.Now().Sub(before.Held).Abs() < retryEvery {
			r.leaveOut(svc, busy[svc])
		}
	}
}

// leaveOutBusy is called after a hold that has timed out before a consistent moment was found. It leaves out the
// services that were to blame, and reports whether there was one. While the round still has time to wait (patient), it
// leaves out only those that the previous round left out too, and none if rounds are far apart.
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

// noCut returns the error of a round that has found no consistent moment because of slot i.
func (r *round) noCut(i int, usable status) error {
	if slices.Contains(r.lacking(usable), i) {
		return wire.Errorf(wire.Unavailable, "the replicas of %s keep changing: try again", r.name(i))
	}
	return wire.Errorf(wire.Busy, "a transaction or a delivery of messages in %s does not end within %v, although enough of its replicas answer: %s, and try again",
		r.name(i), r.hold.limit().Round(time.Millisecond), r.busyAdvice())
}

// busyAdvice tells an operator where to look for the reason why a transaction or a delivery does not end.
func (r *round) busyAdvice() string {
	for _, node := range r.Transfers.Others() {
		if r.reports[node] == nil {
			return "node " + string(node) + " is down or has answered too late; see ringcore cluster status"
		}
	}
	return "see ringcore cluster status for a slow handler or node, look for a client that stalls in a transaction"
}
