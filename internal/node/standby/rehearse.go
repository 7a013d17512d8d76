package standby

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// rehearse makes a standby a primary of its own, whose deferred calls are paused unless req says otherwise.
func (site *Site) rehearse(ctx context.Context, c *view.Cluster, req admin.PromoteRequest) (admin.StandbyView, error) {
	s := c.Role()
	switch {
	case !req.Rehearse || req.Incomplete:
		return s, wire.Errorf(wire.BadRequest, "run_calls needs rehearse, and incomplete does not go with that")
	case s.Rehearsal:
		awaitMembers(ctx, c)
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
		paused, err = site.pauseAll(ctx, c)
	}
	if err == nil {
		s, err = leaveArchive(ctx, c, s.Source)
	}
	if err != nil && len(paused) > 0 { // the promotion may yet be committed, so they are not resumed
		err = fmt.Errorf("%w; the calls of %s stay paused: resume them if this cluster remains a standby", err, strings.Join(paused, ", "))
	}
	return s, err
}

// pauseAll pauses all services that can have deferred calls, and returns their names.
func (site *Site) pauseAll(ctx context.Context, c *view.Cluster) (paused []string, _ error) {
	for _, svc := range c.Known().Services() {
		pause, err := site.pauser.SetPaused(ctx, svc.Name, true)
		if errors.Is(err, &wire.Error{Code: wire.BadRequest}) { // it is not exact
			continue
		}
		if err != nil {
			return paused, err
		}
		paused = append(paused, svc.Name)
		if len(pause.TooOld) > 0 {
			return paused, wire.Errorf(wire.NotSupported, "%s would not obey a pause: restart without --hold", strings.Join(pause.TooOld, ", "))
		}
	}
	return paused, nil
}

// leaveArchive commits the rehearsed promotion, between two imports of the importer.
func leaveArchive(ctx context.Context, c *view.Cluster, source string) (s admin.StandbyView, _ error) {
	whole := func(st *metadata.State) bool { return st.Ring.Policy.Role != ring.Standby || st.Standby.Whole() }
	for deadline := time.Now().Add(roleTimeout(c)); time.Now().Before(deadline) && awaitState(ctx, c, time.Until(deadline), whole); {
		if err := rounds.AwaitClock(ctx, c.Clocks.Now(), c.StampTime(), c.Meta.State().Standby.Fixed); err != nil {
			return s, err
		}
		done, err := Commit(ctx, c, metadata.Rehearse(source))
		if !errors.Is(err, &wire.Error{Code: wire.Conflict}) {
			return done, err
		}
	}
	return s, wire.Errorf(wire.Unavailable, "not promoted: the standby has a part of a segment; let its importer finish that, and try again")
}
