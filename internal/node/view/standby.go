package view

import (
	"cmp"
	"context"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata/ring"
)

// LagLimit is the lag of the archive beyond which a demotion is refused.
const LagLimit = 2 * time.Minute

// idleLimit is how long after an idle primary's segment the next one is overdue.
const idleLimit = 35 * time.Second

// Standby returns the cluster's role and lag.
func (v *View) Standby(context.Context) (admin.StandbyView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.Role(), nil
}

// Role returns the cluster's role, its lag, and what the operator must do.
func (c *Cluster) Role() admin.StandbyView {
	st := c.Meta.State()
	now := c.Clocks.Now().UTC()
	role, at := st.Ring.Policy.Role, st.Standby
	s := admin.StandbyView{Role: string(role), ClusterID: st.ClusterID, Time: now, StampTime: c.StampTime()}
	s.Archive = c.archiveLag(now)
	s.Lacks = c.archiveLacks()
	if role == ring.Primary {
		s.Role = admin.IsPrimary
		s.Rehearsal = at != nil && LastPromotion(st).Rehearsal && s.Archive == nil
		s.Advice = cmp.Or(advice(&s), promotedAdvice(st))
		return s
	}
	if age := now.Sub(at.Applied.Time); role == ring.Standby && (!at.Applied.Idle || at.Begun > at.Applied.Number || age > idleLimit) {
		s.Lag = max(age.Seconds(), 0)
	}
	c.addLacks(&s, st)
	s.Source = sourceID(at)
	s.URL = at.URL
	s.Base = at.Base
	s.Services = st.Ring.Policy.Restores
	s.Applied = admin.AppliedSegment(at.Applied)
	s.Until = at.Fixed
	s.SupersededBy = at.SupersededBy
	if at.SupersededBy != "" {
		s.Role = admin.IsSuperseded
	}
	if at.Begun > at.Applied.Number {
		s.Importing = at.Begun
	}
	if at.AskedBy > now.UnixMilli() {
		s.Asked = true
		s.Lossy = at.Lossy
	}
	s.Advice = advice(&s)
	return s
}

// advice says what the operator must do, if anything. It names only commands for this cluster: the command line adds
// this endpoint to each.
func advice(s *admin.StandbyView) string {
	const giveUp = "; to serve the part that has arrived, run ringcore standby promote --without-archive --incomplete"
	switch {
	case s.Role == admin.IsSuperseded:
		return "cluster " + s.SupersededBy + " has taken the archive over, and this one may have writes that never reached it: " +
			"send this cluster's clients to that cluster; back this cluster up, since it has the only copy of those writes, and set up a new cluster as the standby"
	case s.Rehearsal:
		return "the real primary and its archive go on without this cluster, which is no longer a standby: discard it when the rehearsal is over, if the real primary is healthy"
	case s.Role == admin.IsRestoring && s.Base != "" && s.Importing == 0 && s.Applied.Number == 0:
		return "nothing of archive " + s.Source + " has arrived: the importer waits for its first base (full copy), so see that the archiver and the importer run; " +
			"to use this cluster as an empty one instead, run ringcore standby promote --without-archive --incomplete"
	case s.Role == admin.IsRestoring && s.Base == "":
		return "the restore of backup " + s.Source + " is unfinished: unless it is running, run the same restore again" + giveUp
	case s.Role == admin.IsRestoring:
		return "the import of archive " + s.Source + " is unfinished: unless it is running, run the same importer or restore again" + giveUp
	case s.Role == admin.IsDemoting:
		return "the archive lacks the last writes: " + archiverAdvice(s.Archive) + "; to take writes again, run ringcore standby promote URL"
	case len(s.Lacks) > 0 && !allLate(s):
		return lackAdvice(s)
	case s.Applied.End && s.Applied.Writer == s.ClusterID:
		return "the archive is complete: promote the standby at the other site; to make this cluster the standby of that site, run here: ringcore standby follow URL"
	case s.Applied.End:
		return "the primary is demoted: ringcore standby promote loses nothing"
	case s.Late():
		return "the standby is far behind: see that its importer runs, read the importer's log, and check in the primary's status whether the archive is behind too"
	}
	return archiveAdvice(s.Archive)
}

// allLate reports whether the whole archive, or the whole standby, is far behind.
func allLate(s *admin.StandbyView) bool {
	if s.Archive != nil {
		return s.Archive.Late()
	}
	return s.Late()
}

// lagMetrics returns how far the archive and the standby are behind.
func (c *Cluster) lagMetrics() (all []admin.Metric) {
	s := c.Role()
	if s.Archive != nil {
		s.Archive.Lag = withLacks(s.Archive.Lag, &s)
		for _, l := range s.Lacks {
			if l.Since.IsZero() {
				s.Archive.Unrestorable = l.String()
			}
		}
	}
	all = archiveMetrics(c.archiverFailure(), s.Archive)
	if s.Role == admin.IsStandby {
		all = append(all, gauge("standby_lag_seconds", "Age of the newest point of the archive that the standby has imported; 0 while the primary is idle.", withLacks(s.Lag, &s)))
	}
	role := gauge("cluster_role", "1 for the cluster's role: primary, demoting, standby, restoring or superseded.", 1)
	role.Labels = map[string]string{"role": s.Role}
	return append(all, role)
}
