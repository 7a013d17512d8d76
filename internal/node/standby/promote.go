package standby

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Promote makes the cluster a primary. The answer names what it lacked as a standby.
func (site *Site) Promote(ctx context.Context, req admin.PromoteRequest) (admin.StandbyView, error) {
	c, err := Confirmed(ctx, site.node)
	if err != nil {
		return admin.StandbyView{}, err
	}
	wasPrimary := c.Role().Role == admin.IsPrimary
	s, err := site.promote(ctx, c, req)
	if err == nil && !wasPrimary {
		s.Lacks = c.ImportLacks()
	}
	return s, err
}

// promote has the importer promote the cluster, since only that can reach the archive.
func (site *Site) promote(ctx context.Context, c *view.Cluster, req admin.PromoteRequest) (admin.StandbyView, error) {
	s := c.Role()
	lossy := req.Stopped && req.AcceptLoss
	switch {
	case req.Rehearse || req.RunCalls:
		return site.rehearse(ctx, c, req)
	case s.Role == admin.IsPrimary:
		awaitMembers(ctx, c)
		return s, checkPromoted(c, &s)
	case req.WithoutArchive:
		return promoteAsItIs(ctx, c, req)
	case s.Role == admin.IsRestoring || s.Role == admin.IsSuperseded:
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	}
	if !lossy { // the importer may be about to import the last segment
		awaitState(ctx, c, c.Trips.Wait(time.Second, 3*roundtrip.Commit), func(*metadata.State) bool { s = c.Role(); return s.Loss() == "" })
		if s.Loss() != "" {
			return s, refuseLoss(&s)
		}
	}
	if err := c.Meta.Propose(ctx, metadata.AskPromotion(s.Time.Add(roleTimeout(c)), lossy)); err != nil {
		return s, err
	}
	if !awaitState(ctx, c, roleTimeout(c)+time.Second, func(st *metadata.State) bool { return st.Ring.Policy.Role == ring.Primary }) {
		return s, wire.Errorf(wire.Unavailable, "no importer has promoted the cluster in time: run ringcore standby promote, which reads the archive itself")
	}
	awaitMembers(ctx, c)
	return c.Role(), nil
}

// checkPromoted refuses the promotion of a primary, unless that may be a repeated one, or the end of a demotion.
func checkPromoted(c *view.Cluster, s *admin.StandbyView) error {
	switch {
	case s.Rehearsal:
		return wire.Errorf(wire.Refused, "not promoted: this cluster has rehearsed a promotion, and lacks all writes since: promote a standby, or restore the archive into a new cluster")
	case s.Archive == nil && !hasHadARole(c.Meta.State()):
		return wire.Errorf(wire.Refused, "not promoted: this cluster has never been a standby, and has imported nothing: "+
			"check the endpoint; if its importer has just been started, run ringcore standby wait")
	}
	return nil
}

// hasHadARole reports whether the cluster has imported an archive, or was demoted. The restore of a backup also leaves
// a Standby, which has only a Source.
func hasHadARole(st *metadata.State) bool {
	last := view.LastPromotion(st)
	return last != nil && (last.Base != "" || last.Applied.Writer != "")
}

func refuseLoss(s *admin.StandbyView) error {
	loss := s.Loss()
	if len(s.Skipped) > 0 {
		return wire.Errorf(wire.Refused, "not promoted: %s; %s; to promote it as it is, make sure that the primary is stopped and pass --stopped --accept-loss", loss, s.Advice)
	}
	return wire.Errorf(wire.Refused, "not promoted: %s; demote it first, or make sure that it is stopped and pass --stopped --accept-loss", loss)
}

// promoteAsItIs promotes without the archive, which may have more, and may have another primary by now.
func promoteAsItIs(ctx context.Context, c *view.Cluster, req admin.PromoteRequest) (admin.StandbyView, error) {
	at := c.Meta.State().Standby
	s := c.Role()
	if err := checkWithoutArchive(&s, at, req); err != nil {
		return s, err
	}
	// The new primary's writes must get later stamps than all that it has imported.
	if err := rounds.AwaitClock(ctx, s.Time, s.StampTime, at.Fixed); err != nil {
		return s, err
	}
	return Commit(ctx, c, metadata.Promote(at))
}

// checkWithoutArchive refuses a promotion without the archive, unless req accepts all that it risks.
func checkWithoutArchive(s *admin.StandbyView, at *metadata.Standby, req admin.PromoteRequest) error {
	switch restoring := s.Role == admin.IsRestoring; {
	case restoring && !req.Incomplete:
		return wire.Errorf(wire.Refused, "%s", s.Advice)
	case restoring:
		return nil
	case !at.Whole() && !req.Incomplete:
		return wire.Errorf(wire.Refused, "not promoted: the import of segments %d to %d is unfinished, so some transactions may be half here; "+
			"let an importer finish it, or pass --incomplete", at.Applied.Number+1, at.Begun)
	case req.Stopped && req.AcceptLoss:
		return nil
	case s.Loss() != "":
		return refuseLoss(s)
	default:
		return wire.Errorf(wire.Refused, "not promoted: only the archive tells whether another cluster has become the primary; "+
			"make sure that none takes writes, and pass --stopped --accept-loss")
	}
}
