package backup

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// While a release adds or drops a service, only some members run it.

// neverRan returns the members that have no records of a service.
func neverRan(svc metadata.Service) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(svc.Missing), func(id ring.NodeID) bool { return slices.Contains(svc.Idle, id) })
}

// unusedPartition reports whether no majority of a partition's replicas has ever run a service.
func unusedPartition(st *metadata.State, svc metadata.Service, p ring.Partition) bool {
	svc.Missing = neverRan(svc)
	return len(svc.Missing) > 0 && !st.Serves(svc, p)
}

// unused reports whether no partition of a service can have acknowledged a write.
func unused(st *metadata.State, svc metadata.Service) bool {
	for p := range ring.Partition(st.Ring.Q()) {
		if !unusedPartition(st, svc, p) {
			return false
		}
	}
	return true
}

// absences describes the services that some members do not run, for the round after one that has left some out.
func absences(st *metadata.State, leftOut []lack.LeftOut) map[string]lack.Absence {
	all := make(map[string]lack.Absence)
	for _, svc := range st.Services() {
		if len(svc.Missing) == 0 {
			continue
		}
		absence := lack.Absence{Replicas: svc.Replicas, Never: neverRan(svc), Cause: st.NotRunning(svc)}
		if _, lacking := lack.Find(leftOut, svc.Name); lacking && unused(st, svc) {
			absence.Never = nil // the members that had its records are gone, and the archive has the last copy
		}
		all[svc.Name] = absence
	}
	return all
}

// checkCoordinator fails with Moved if another member could include more services in a round. Merging a service's
// records takes its code.
func checkCoordinator(c *view.Cluster) error {
	st := c.Known()
	runs := make(map[ring.NodeID]int)
	for _, svc := range st.Services() {
		if len(svc.Missing) == 0 || c.FailingPartitions(st, svc) == st.Ring.Q() {
			continue
		}
		for _, id := range svc.Running {
			runs[id]++
		}
	}
	for id, n := range runs {
		if n > runs[c.Self.ID] && c.Live.Up(id) {
			return wire.Errorf(wire.Moved, "%s runs a service that this node lacks: ask that one", st.NameOf(id))
		}
	}
	return nil
}
