package slot

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// A log has no trace of the commands that ran before it was in use. This file tells which retries may be of those.
//
// Nodes learn of a change at different times, so such commands may run until the ring shows that their nodes know of it.

// unlogged says until when some node may have run commands of a service without the log that they use now.
type unlogged struct {
	firstRing time.Time // when this process installed its first ring; it knows nothing of earlier changes

	filling bool      // the service's own count is rising from one
	adding  bool      // the cluster's count may be rising from one: another node is still some partition's only voter
	sole    time.Time // when this node last replaced a ring with either, or with one replica, or skipped rings

	turning []string  // the buckets that are turning exact
	quorum  time.Time // when this node last saw one finish
}

// unloggedServices outlasts a resize, as the logs' memory of recent calls does.
type unloggedServices struct {
	mu   sync.Mutex // held to read or change an entry
	byID map[uint32]unlogged
}

func (u *unloggedServices) of(svc *service.Service) unlogged {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byID[svc.ID]
}

// ShareUnlogged makes t know what the table that it succeeds knows of new logs. Call it before t is in use.
func (t *Table) ShareUnlogged(predecessor *Table) { t.unlogged = predecessor.unlogged }

// noteNewLogs follows the changes that make commands use a log, as r replaces the installed ring. mu is held.
func (t *Table) noteNewLogs(svc *service.Service, r *ring.Ring) {
	t.unlogged.mu.Lock()
	defer t.unlogged.mu.Unlock()
	u, known := t.unlogged.byID[svc.ID]
	if !known {
		u = unlogged{firstRing: time.Now(), adding: t.othersVoteAlone(svc, r)}
	}
	old := t.installed
	if old.Epoch == 0 {
		old = r
	}
	t.followReplicas(&u, svc, old, r)
	if svc.Name == t.Config.BucketService {
		u.followModes(old, r)
	}
	t.unlogged.byID[svc.ID] = u
}

// followReplicas follows a rise from one replica. That of the cluster's count has no conversion. But another node can lead
// only in a ring that has made it a voter, and by then the only replica knows of the rise: it took part in that step.
func (t *Table) followReplicas(u *unlogged, svc *service.Service, old, r *ring.Ring) {
	mayRise := u.adding || svc.Replicas(old) == 1 || maySkipChanges(svc, old, r)
	if u.filling || mayRise {
		u.sole = time.Now()
	}
	u.filling = svc.Count(r).Old == 1
	u.adding = mayRise && t.othersVoteAlone(svc, r)
}

// maySkipChanges reports whether commands may have run without a log in rings between old and r, which this node never
// installs. Losing a log and getting it back each rebuild a partition; before the second, it may still have one voter.
func maySkipChanges(svc *service.Service, old, r *ring.Ring) bool {
	if r.Epoch <= old.Epoch+1 {
		return false
	}
	for p := range ring.Partition(r.Q()) {
		rebuilt, next := r.Assignments[p].Rebuilt, old.Gen(p)+1
		leftAlone := rebuilt == next && len(svc.Voters(r, p)) == 1
		if rebuilt > next || leftAlone {
			return true
		}
	}
	return false
}

// othersVoteAlone reports whether another node is the only voter of some partition.
func (t *Table) othersVoteAlone(svc *service.Service, r *ring.Ring) bool {
	for p := range ring.Partition(r.Q()) {
		if voters := svc.Voters(r, p); len(voters) == 1 && voters[0].Node != t.Node {
			return true
		}
	}
	return false
}

func (u *unlogged) followModes(old, r *ring.Ring) {
	u.turning = nil
	for bucket, mode := range r.Policy.Buckets {
		if mode.Exact && mode.Since != 0 {
			u.turning = append(u.turning, bucket)
		}
	}
	converted := func(m ring.Mode) bool { return m.Exact && m.Since == 0 }
	for _, listed := range []map[string]ring.Mode{old.Policy.Buckets, r.Policy.Buckets} { // the others keep the default
		for bucket := range listed {
			if converted(r.Mode(bucket)) && !converted(old.Mode(bucket)) {
				u.quorum = time.Now()
			}
		}
	}
}

// MayHaveBypassedLog reports whether r is the retry of a command that must not run twice, and whose first try may have
// run without the log.
func (v *Vnode) MayHaveBypassedLog(r *wire.Request) bool {
	u := v.table.unlogged.of(v.Service)
	switch {
	case r.Call.Flags&(wire.CallBatch|wire.CallRestore) != 0: // a batch needs a log, and a restore may run twice
		return false
	case u.filling, r.FirstSent.Before(u.sole):
		return true
	case r.FirstSent.Before(u.firstRing) && v.Store.MaxTime() != 0:
		return true
	case !v.Service.Reads(r.Call.Body): // a quorum bucket repeats blind commands too
		return false
	}
	return slices.Contains(u.turning, r.Call.Bucket) || r.FirstSent.Before(u.quorum)
}
