package standby

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
)

// Demote lets running tasks finish, stops the cluster's writes, and waits until the archiver has stored the last of them.
func (site *Site) Demote(ctx context.Context) (admin.StandbyView, error) {
	c, err := Confirmed(ctx, site.node)
	if err != nil {
		return admin.StandbyView{}, err
	}
	if s := c.Role(); s.Role == admin.IsPrimary && s.Archive != nil && s.Archive.Lag > view.LagLimit.Seconds() {
		return s, wire.Errorf(wire.Refused, "nothing was changed: %s", s.Advice)
	}
	if s := c.Role(); s.Role == admin.IsPrimary && len(s.Lacks) > 0 {
		return s, wire.Errorf(wire.Refused, "nothing was changed: the archive lacks %s; %s", lack.Text(s.Lacks), s.Advice)
	}
	if err := site.stopWrites(ctx, c); err != nil {
		return admin.StandbyView{}, err
	}
	awaitState(ctx, c, roleTimeout(c), func(*metadata.State) bool { return c.Role().Role != admin.IsDemoting })
	switch s := c.Role(); s.Role {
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

// stopWrites waits for tasks first, since only a primary stores their outcomes.
func (site *Site) stopWrites(ctx context.Context, c *view.Cluster) error {
	if s := c.Role(); s.Role != admin.IsPrimary || s.Archive == nil { // the demotion is repeated, or will be refused
		return beginDemotion(ctx, c)
	}
	c.Alarms.BeforeCopy(ctx)
	return site.pauser.BetweenTasks(ctx, func() error { return beginDemotion(ctx, c) })
}

// beginDemotion stops the writes. If a restore has hidden the cluster's takeover from the metadata, it commits that
// again: the segments before it say nothing about this demotion.
func beginDemotion(ctx context.Context, c *view.Cluster) error {
	last := view.LastPromotion(c.Meta.State())
	if _, err := Commit(ctx, c, metadata.Demote(c.Clocks.Now())); err != nil {
		return err
	}
	at := c.Meta.State().Standby
	if last == nil || last.Source != at.Source || last.Applied.Number <= at.Applied.Number {
		return nil
	}
	takeover := at.Applied
	takeover.Number = last.Applied.Number
	return c.Meta.Propose(ctx, metadata.EndImport(at.Source, last.URL, 0, takeover, false))
}

// goesItsOwnWay reports whether the cluster was promoted without the archive, and a restore has hidden that from the metadata.
func goesItsOwnWay(st *metadata.State, req admin.SupersedeRequest) bool {
	earlier := metadata.State{ClusterID: st.ClusterID, Ring: st.Ring, Archive: st.Archive, Standby: view.LastPromotion(st)}
	return st.LosesArchive(req.Archive, req.Segment) && !earlier.LosesArchive(req.Archive, req.Segment)
}

// Supersede stops the writes of a primary whose archive another cluster has taken over.
func (site *Site) Supersede(ctx context.Context, req admin.SupersedeRequest) (admin.StandbyView, error) {
	c, err := Confirmed(ctx, site.node)
	if err != nil {
		return admin.StandbyView{}, err
	}
	if err := wire.CheckText(req.Archive + req.By); err != nil || len(req.Archive) > 64 || len(req.By) > 64 {
		return admin.StandbyView{}, wire.Errorf(wire.BadRequest, "the ids of an archive and of a cluster are text of at most 64 bytes")
	}
	st := c.Known()
	if goesItsOwnWay(st, req) {
		return c.Role(), nil
	}
	cmd := metadata.Supersede(req.Archive, req.Segment, req.By)
	if st.Common(metadata.MetadataCapability) < metadata.SupersedeVersion && st.Archive != nil && st.LosesArchive(req.Archive, req.Segment) {
		cmd = metadata.Demote(c.Clocks.Now()) // older members know only this way to stop the writes
	}
	return Commit(ctx, c, cmd)
}
