package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/metadata"
)

// Partial reports whether the cluster's archive, or its import, can go on without a service.
func (c *Cluster) Partial() bool {
	return c.Meta.State().Common(metadata.MetadataCapability) >= lack.MetadataVersion
}

// archiveLacks returns what the last stored round that this node knows of has left out.
func (c *Cluster) archiveLacks() []lack.Lack {
	if f := c.Vnodes.Archived(); f.Archive == c.Archived().ID {
		return lack.Services(f.Lacks)
	}
	return nil
}

// Ledger returns a copy of a standby's ledger, which accounts for the services that the standby has removed since.
func Ledger(st *metadata.State) lack.Ledger {
	l := st.Standby.Ledger.Copy()
	removed := func(s lack.Skip) bool { return uint64(st.Removed[s.Service]) != s.Removed }
	l.Skipped = slices.DeleteFunc(l.Skipped, func(s lack.Skip) bool { return s.Needs == lack.NeedsRemoval && removed(s) })
	for i := range l.Skipped {
		if s := &l.Skipped[i]; removed(*s) {
			s.Needs = lack.NeedsBase
			s.BaseOf = 0
			s.Removed = uint64(st.Removed[s.Service])
		}
	}
	if l.MendedBy > 0 && l.MendedBy <= st.Standby.Applied.Number {
		l.Archive = nil
		l.MendedBy = 0
	}
	return l
}

// WhyNoImport says why the cluster cannot take the records of a service; "" if it can.
func (c *Cluster) WhyNoImport(service string) string {
	st := c.Known()
	svc, known := st.Service(service)
	switch {
	case !known:
		return "this cluster's program does not have it"
	case len(svc.Missing) > 0:
		return st.NotRunning(svc)
	}
	if n := c.FailingPartitions(st, svc); n > 0 {
		return fmt.Sprintf("%d of its partitions are unavailable here", n)
	}
	return ""
}

// addLacks completes the view of a cluster that imports an archive.
func (c *Cluster) addLacks(s *admin.StandbyView, st *metadata.State) {
	ledger := Ledger(st)
	s.Partial = c.Partial()
	s.Skipped = ledger.Skipped
	for _, l := range ledger.Archive {
		l.Cause = "at the primary, " + l.Cause
		s.Lacks = append(s.Lacks, l)
	}
	for _, skip := range ledger.Skipped {
		l := lack.Lack{Service: skip.Service, Since: skip.Since, Cause: c.WhyNoImport(skip.Service)}
		switch {
		case skip.Needs == lack.NeedsRemoval:
			l.Cause = "the primary has removed it, and this cluster still has its records"
		case skip.Needs == lack.NeedsRenewal:
			l.Cause = "the primary has removed it and added it again, and this cluster still has its earlier records"
		case l.Cause == "":
			l.Cause = "the importer has not caught up with it: see its log"
			s.Due = append(s.Due, skip.Service)
		}
		s.Lacks = append(s.Lacks, l)
	}
}

// ImportLacks returns what the cluster has not imported of its archive, also after its promotion.
func (c *Cluster) ImportLacks() []lack.Lack {
	var s admin.StandbyView
	c.addLacks(&s, c.Meta.State())
	return s.Lacks
}

// lackAdvice says what to do about s.Lacks.
func lackAdvice(s *admin.StandbyView) string {
	switch {
	case slices.ContainsFunc(s.Skipped, lack.Skip.Obsolete):
		return "this cluster may have the last copy of a service that the primary has removed: if those records are no longer needed, " +
			"remove the service here too, and add it again if the primary has added it again"
	case len(s.Skipped) > 0:
		return "this cluster has skipped a service whose data is in the archive: run the primary's program on all nodes of this cluster, and the importer catches up by itself"
	}
	return "the other services are archived, and the archive catches up by itself once the cause is fixed: at the primary, start the nodes that are down, " +
		"run the lacking service on all nodes, or fix its handler; if you have dropped the service from your program for good, remove it from the cluster too, " +
		"which deletes its records, and after --keep also their copy in the archive"
}

// promotedAdvice tells the operator of a primary what to do about a service that it has skipped as a standby. It returns ""
// once the cluster was restored, or has a new archive.
func promotedAdvice(st *metadata.State) string {
	if st.Standby == nil || st.Archive != nil || st.Standby.Applied.Writer == st.ClusterID {
		return ""
	}
	skipped := Ledger(st).Skipped
	if len(skipped) == 0 {
		return ""
	}
	return "this cluster was promoted while it lacked a service, and does not continue the archive at " + st.Standby.URL + "; " +
		strings.Join(lack.Remedy(skipped, "ringcore restore URL"), "; ")
}

// withLacks returns the age in seconds of the service that is furthest behind, but at least lag.
func withLacks(lag float64, s *admin.StandbyView) float64 {
	for _, l := range s.Lacks {
		if !l.Since.IsZero() {
			lag = max(lag, s.Time.Sub(l.Since).Seconds())
		}
	}
	return lag
}
