package view

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// roleTimeout limits the wait for the members, the archiver or the follower to act on a change of role.
const roleTimeout = 10 * time.Second

// lagLimit is the lag of the archive beyond which a demotion is refused.
const lagLimit = 2 * time.Minute

// idleLimit is how long after an idle primary's segment the next one is overdue.
const idleLimit = 35 * time.Second

var _ admin.Standbys = (*View)(nil)

// Standby returns the cluster's role and lag.
func (v *View) Standby(context.Context) (admin.StandbyView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.standby(), nil
}

func (c *Cluster) standby() admin.StandbyView {
	st, now := c.Meta.State(), c.Clocks.Now().UTC()
	role, at := st.Ring.Policy.Role, st.Standby
	s := admin.StandbyView{Role: string(role), ClusterID: st.ClusterID, Time: now, StampTime: c.stampTime()}
	s.Archive = c.archiveLag(now)
	if role == ring.Primary {
		s.Role = admin.IsPrimary
		s.Rehearsal = at != nil && at.Rehearsal && s.Archive == nil
		s.Advice = advice(&s)
		return s
	}
	if age := now.Sub(at.Applied.Time); role == ring.Standby && (!at.Applied.Idle || at.Begun > at.Applied.Number || age > idleLimit) {
		s.Lag = max(age.Seconds(), 0)
	}
	s.Source, s.URL, s.Base, s.Services, s.Applied = at.Source, at.URL, at.Base, st.Ring.Policy.Restores, admin.AppliedSegment(at.Applied)
	s.Until, s.SupersededBy = at.Fixed, at.SupersededBy
	if at.SupersededBy != "" {
		s.Role = admin.IsSuperseded
	}
	if at.Begun > at.Applied.Number {
		s.Importing = at.Begun
	}
	if at.AskedBy > now.UnixMilli() {
		s.Asked, s.Lossy = true, at.Lossy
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
			"send its clients there; back this cluster up if you need those writes, and follow with a new one"
	case s.Rehearsal:
		return "the real primary and its archive go on without this cluster, which is no standby any more: discard it when the rehearsal is over"
	case s.Role == admin.IsRestoring && s.Base != "" && s.Importing == 0 && s.Applied.Number == 0:
		return "nothing of archive " + s.Source + " has arrived: the follower waits for its first base, so see that the archiver and the follower run; " +
			"to use this cluster as an empty one instead, run ringcore standby promote --without-archive --incomplete"
	case s.Role == admin.IsRestoring && s.Base == "":
		return "the restore of backup " + s.Source + " is unfinished: unless it is running, run the same restore again" + giveUp
	case s.Role == admin.IsRestoring:
		return "the import of archive " + s.Source + " is unfinished: unless it is running, run the same follower or restore again" + giveUp
	case s.Role == admin.IsDemoting:
		return "the archive lacks the last writes: see that the archiver runs; to take writes again, run ringcore standby promote URL"
	case s.Applied.End && s.Applied.Writer == s.ClusterID:
		return "the archive is complete: promote the standby at the other site; to follow that, run here: ringcore standby follow URL"
	case s.Applied.End:
		return "the primary is demoted: ringcore standby promote loses nothing"
	case s.Late():
		return "the standby is far behind: see that its follower runs, and the archiver at the primary"
	}
	return archiveAdvice(s.Archive)
}

// lagMetrics are those of the archive and of the standby.
func (c *Cluster) lagMetrics() (all []admin.Metric) {
	s := c.standby()
	all = c.archiveMetrics(s.Archive)
	if s.Role == admin.IsStandby {
		all = append(all, gauge("standby_lag_seconds", "Age of the newest point of the archive that the standby has imported; 0 while the primary is idle.", s.Lag))
	}
	role := gauge("cluster_role", "1 for the cluster's role: primary, demoting, standby, restoring or superseded.", 1)
	role.Labels = map[string]string{"role": s.Role}
	return append(all, role)
}

// changeStandby commits cmd. If the role changes, it waits a while for the members that are up to act on that.
func (c *Cluster) changeStandby(ctx context.Context, cmd metadata.Command) (admin.StandbyView, error) {
	before := c.Meta.Ring().Policy.Role
	if err := c.Meta.Propose(ctx, cmd); err != nil {
		return admin.StandbyView{}, err
	}
	if c.Meta.Ring().Policy.Role != before {
		c.Log.Info("the cluster has a new role", "role", c.standby().Role)
		c.awaitMembers(ctx)
	}
	return c.standby(), nil
}

func (c *Cluster) awaitMembers(ctx context.Context) {
	c.awaitState(ctx, roleTimeout, func(st *metadata.State) bool {
		for id := range st.Ring.Policy.Pending {
			if c.Live.Up(id) {
				return false
			}
		}
		return true
	})
}

// awaitState reports whether the metadata has become as wanted in time.
func (c *Cluster) awaitState(ctx context.Context, limit time.Duration, wanted func(*metadata.State) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		changed := c.Meta.Changed()
		if wanted(c.Meta.State()) {
			return true
		}
		select {
		case <-changed:
		case <-c.Live.Changed():
		case <-ctx.Done():
			return false
		}
	}
}

// Demote stops the cluster's writes, and waits until the archiver has stored the last of them.
func (v *View) Demote(ctx context.Context) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	if s := c.standby(); s.Role == admin.IsPrimary && s.Archive != nil && s.Archive.Lag > lagLimit.Seconds() {
		return s, wire.Errorf(wire.Refused, "nothing was changed: %s", s.Advice)
	}
	if _, err := c.changeStandby(ctx, metadata.Demote(c.Clocks.Now())); err != nil {
		return admin.StandbyView{}, err
	}
	c.awaitState(ctx, roleTimeout, func(*metadata.State) bool { return c.standby().Role != admin.IsDemoting })
	switch s := c.standby(); s.Role {
	case admin.IsDemoting:
		return s, wire.Errorf(wire.Unavailable, "the cluster takes no writes any more, but %s", s.Advice)
	case admin.IsSuperseded:
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	case admin.IsPrimary:
		return s, wire.Errorf(wire.Conflict, "the cluster was promoted again meanwhile")
	default:
		return s, nil
	}
}

// Promote has the follower promote the cluster, since only that can reach the archive.
func (v *View) Promote(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	s, lossy := c.standby(), req.Stopped && req.AcceptLoss
	switch {
	case req.Rehearse || req.RunCalls:
		return v.rehearse(ctx, c, req)
	case s.Role == admin.IsPrimary:
		c.awaitMembers(ctx)
		return s, c.checkPromoted(&s)
	case req.WithoutArchive:
		return c.promoteAsItIs(ctx, req)
	case s.Role == admin.IsRestoring || s.Role == admin.IsSuperseded:
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	}
	if !lossy { // the follower may be about to import the last segment
		c.awaitState(ctx, time.Second, func(*metadata.State) bool { s = c.standby(); return s.Loss() == "" })
		if loss := s.Loss(); loss != "" {
			return s, refuseLoss(loss)
		}
	}
	if err := c.Meta.Propose(ctx, metadata.AskPromotion(s.Time.Add(roleTimeout), lossy)); err != nil {
		return s, err
	}
	if !c.awaitState(ctx, roleTimeout+time.Second, func(st *metadata.State) bool { return st.Ring.Policy.Role == ring.Primary }) {
		return s, wire.Errorf(wire.Unavailable, "no follower has promoted the cluster in time: run ringcore standby promote, which reads the archive itself")
	}
	c.awaitMembers(ctx)
	return c.standby(), nil
}

func refuseLoss(loss string) error {
	return wire.Errorf(wire.Refused, "not promoted: %s; demote it first, or make sure that it is stopped and pass --stopped --accept-loss", loss)
}

// promoteAsItIs promotes without the archive, which may have more, and may have another primary by now.
func (c *Cluster) promoteAsItIs(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	at, s := c.Meta.State().Standby, c.standby()
	switch restoring := s.Role == admin.IsRestoring; {
	case restoring && !req.Incomplete:
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	case restoring:
	case !at.Whole() && !req.Incomplete:
		return s, wire.Errorf(wire.Refused, "not promoted: the import of segments %d to %d is unfinished, so some transactions may be half here; "+
			"let a follower finish it, or pass --incomplete", at.Applied.Number+1, at.Begun)
	case req.Stopped && req.AcceptLoss:
	case s.Loss() != "":
		return s, refuseLoss(s.Loss())
	default:
		return s, wire.Errorf(wire.Refused, "not promoted: only the archive tells whether another cluster has become the primary; "+
			"make sure that none takes writes, and pass --stopped --accept-loss")
	}
	if err := rounds.AwaitClock(ctx, s.Time, s.StampTime, at.Fixed); err != nil {
		return s, err
	}
	return c.changeStandby(ctx, metadata.Promote(at))
}

// checkRestored refuses to hand out the records of a service whose restore is unfinished.
func (c *Cluster) checkRestored(service string) error {
	if c.Meta.Ring().Policy.RoleOf(service) == ring.Restoring {
		return wire.Errorf(wire.Refused, "%s", c.standby().Advice)
	}
	return nil
}

// BeginRestore closes services until EndRestore.
func (v *View) BeginRestore(ctx context.Context, req admin.RestoreRequest) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	st := c.Known()
	if st.Common(metadata.MetadataCapability) < metadata.ElasticVersion {
		return c.standby(), nil
	}
	return c.changeStandby(ctx, metadata.BeginRestore(req.Backup, "", req.Services))
}

// EndRestore opens the services again, if they were closed for that backup.
func (v *View) EndRestore(ctx context.Context, req admin.RestoreRequest) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	switch at, s := c.Meta.State().Standby, c.standby(); {
	case s.Role != admin.IsRestoring:
		return s, nil
	case at.Source != req.Backup || at.Base != "" && !at.Whole():
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	default:
		return c.changeStandby(ctx, metadata.Promote(at))
	}
}
