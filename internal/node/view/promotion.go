package view

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// checkPromoted refuses the promotion of a primary, unless that may be a repeated one, or the end of a demotion.
func (c *Cluster) checkPromoted(s *admin.StandbyView) error {
	switch {
	case s.Rehearsal:
		return wire.Errorf(wire.Refused, "not promoted: this cluster has rehearsed a promotion, and lacks all writes since: promote a standby, or restore the archive into a new cluster")
	case s.Archive == nil && c.Meta.State().Standby == nil:
		return wire.Errorf(wire.Refused, "not promoted: this cluster has never been a standby, and has imported nothing: "+
			"check the endpoint; if its follower has just been started, run ringcore standby wait")
	}
	return nil
}

// Supersede stops the writes of a primary whose archive another cluster has taken over.
func (v *View) Supersede(ctx context.Context, req admin.SupersedeRequest) (admin.StandbyView, error) {
	c, err := v.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	if err := wire.CheckText(req.Archive + req.By); err != nil || len(req.Archive) > 64 || len(req.By) > 64 {
		return admin.StandbyView{}, wire.Errorf(wire.BadRequest, "the ids of an archive and of a cluster are text of at most 64 bytes")
	}
	st := c.Known()
	cmd := metadata.Supersede(req.Archive, req.Segment, req.By)
	if st.Common(metadata.MetadataCapability) < metadata.SupersedeVersion && st.Archive != nil && st.LosesArchive(req.Archive, req.Segment) {
		cmd = metadata.Demote(c.Clocks.Now()) // older members know only this way to stop the writes
	}
	return c.changeStandby(ctx, cmd)
}

// rehearse makes a standby a primary of its own, whose deferred calls are paused unless req says otherwise.
func (v *View) rehearse(ctx context.Context, c *Cluster, req admin.PromoteRequest) (admin.StandbyView, error) {
	s := c.standby()
	switch {
	case !req.Rehearse || req.Incomplete:
		return s, wire.Errorf(wire.BadRequest, "run_calls needs rehearse, and incomplete does not go with that")
	case s.Rehearsal:
		c.awaitMembers(ctx)
		return s, nil
	case s.Role == admin.IsRestoring:
		return s, wire.Errorf(wire.Refused, "%s", s.Advice)
	case s.Role != admin.IsStandby:
		return s, wire.Errorf(wire.Refused, "a promotion is rehearsed on a standby, and this cluster is %s", s.Role)
	case s.Applied.Writer == s.ClusterID:
		return s, wire.Errorf(wire.Refused, "a promotion is rehearsed on a standby of another cluster, and this one is the demoted primary")
	case c.Known().Common(metadata.MetadataCapability) < metadata.SupersedeVersion:
		return s, wire.Errorf(wire.NotSupported, "some member knows no rehearsals: ringcore cluster capabilities shows which lacks %s=%d; "+
			"upgrade it, or restart it without --hold", metadata.MetadataCapability, metadata.SupersedeVersion)
	}
	var paused []string
	var err error
	if !req.RunCalls {
		paused, err = v.pauseAll(ctx, c)
	}
	if err == nil {
		s, err = c.leaveArchive(ctx, s.Source)
	}
	if err != nil && len(paused) > 0 { // the promotion may yet be committed, so they are not resumed
		err = fmt.Errorf("%w; the calls of %s stay paused: resume them if this cluster remains a standby", err, strings.Join(paused, ", "))
	}
	return s, err
}

// pauseAll pauses all services that can have deferred calls, and returns their names.
func (v *View) pauseAll(ctx context.Context, c *Cluster) (paused []string, _ error) {
	for _, svc := range c.Known().Services() {
		view, err := v.SetPaused(ctx, svc.Name, true)
		if errors.Is(err, &wire.Error{Code: wire.BadRequest}) { // it is not exact
			continue
		}
		if err != nil {
			return paused, err
		}
		paused = append(paused, svc.Name)
		if len(view.TooOld) > 0 {
			return paused, wire.Errorf(wire.NotSupported, "%s would not obey a pause: restart without --hold", strings.Join(view.TooOld, ", "))
		}
	}
	return paused, nil
}

// leaveArchive commits the rehearsed promotion, between two imports of the follower.
func (c *Cluster) leaveArchive(ctx context.Context, source string) (s admin.StandbyView, _ error) {
	whole := func(st *metadata.State) bool { return st.Ring.Policy.Role != ring.Standby || st.Standby.Whole() }
	for deadline := time.Now().Add(roleTimeout); time.Now().Before(deadline) && c.awaitState(ctx, time.Until(deadline), whole); {
		if err := rounds.AwaitClock(ctx, c.Clocks.Now(), c.stampTime(), c.Meta.State().Standby.Fixed); err != nil {
			return s, err
		}
		done, err := c.changeStandby(ctx, metadata.Rehearse(source))
		if !errors.Is(err, &wire.Error{Code: wire.Conflict}) {
			return done, err
		}
	}
	return s, wire.Errorf(wire.Unavailable, "not promoted: the standby has a part of a segment; let its follower finish that, and try again")
}
