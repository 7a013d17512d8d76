package resize

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

var (
	errSlow      = errors.New("too slow")
	errSlowQuery = errors.New("a slow query is under way")
	errNarrowed  = errors.New("a coverage query of only some partitions is under way")
)

// step does what is due in the resize of st, and says when to call again if the State stays the same.
func (z *Resizer) step(ctx context.Context, st *metadata.State) time.Duration {
	r, phase := st.Resize, st.Ring.Policy.Split.Phase
	if phase == ring.Copying && (z.job == nil || z.job.Broken() || z.begun != r.Begun) {
		z.discard(ctx)
	}
	if phase == ring.Copying && z.job != nil {
		z.stage = min(z.stage, copied) // a seal holds for one ballot
		z.job.Resume()
		if z.reported != r.Basis || z.job.ResignedInVain() {
			z.job.Reinstate()
		}
	}
	inPhase := func(now *metadata.State) bool { return now.Resize != nil && now.Resize.Basis == r.Basis }
	phaseCtx, cancel := z.cfg.Meta.While(ctx, func(now *metadata.State) bool { return inPhase(now) && !z.cfg.Meta.Abandoned(now) })
	defer cancel()
	var err error
	switch {
	case phase > ring.Copying && (z.stage == uncopied || z.begun != r.Begun):
		err = errors.New("it has started or joined meanwhile")
	case phase > ring.Copying && z.job.Broken():
		err = errors.New("it must copy its slots again")
	case z.cfg.Meta.Abandoned(st):
		z.job.Resume()
		z.job.Reinstate()
		err = cmp.Or(z.job.Follow(), errSlow) // raft may be away for long, and the tails grow
	case z.reported != r.Basis:
		err = z.finishPhase(phaseCtx, st)
	case phase < ring.Sealed:
		err = z.job.Follow()
	}
	if now := z.cfg.Meta.State(); err != nil && inPhase(now) && ctx.Err() == nil {
		return z.failed(ctx, now, err)
	}
	z.shown.Store(&status{job: z.job})
	return followEvery
}

// finishPhase does this node's work of the phase, and reports it.
func (z *Resizer) finishPhase(ctx context.Context, st *metadata.State) (err error) {
	began := time.Now()
	var sum uint64
	var point wire.Failpoint
	switch st.Ring.Policy.Split.Phase {
	case ring.Copying:
		err = z.copy(ctx, st)
		point = wire.ResizeCopied
	case ring.Draining:
		err = z.drain(ctx)
		point = wire.ResizeDrained
	case ring.Paused:
		err = z.pause(ctx)
		point = wire.ResizePaused
	case ring.Sealed:
		sum, err = z.seal(ctx)
		point = wire.ResizeSealed
		if err == nil {
			z.stage = sealed
		}
	}
	if err == nil {
		z.cfg.Log.Info("phase of the resize done", "phase", st.Ring.Policy.Split.Phase.String(), "elapsed", time.Since(began))
		err = z.pass(point)
	}
	if err == nil {
		err = z.report(ctx, st, sum)
		if err != nil && z.cfg.Meta.Abandoned(st) {
			err = errSlow
		}
	}
	if point == wire.ResizeSealed {
		_ = z.pass(wire.ResizeReported) // nothing can fail here
	}
	return err
}

// report tells raft that this node is done with the phase. The last report needs its promise.
func (z *Resizer) report(ctx context.Context, st *metadata.State, sum uint64) error {
	if st.Ring.Policy.Split.Phase == ring.Sealed {
		if err := z.cfg.Meta.Promise(ctx, st); err != nil {
			return err
		}
		if err := z.pass(wire.ResizePromised); err != nil {
			return err
		}
	}
	err := z.cfg.Meta.Propose(ctx, metadata.ResizeDone(z.cfg.Self.ID, st.Resize.Basis, sum))
	if err == nil {
		z.reported = st.Resize.Basis
	}
	return err
}

// copy splits the slots, and returns when a ballot has a chance.
func (z *Resizer) copy(ctx context.Context, st *metadata.State) (err error) {
	r := st.Resize
	if z.ballots != r.Tries || z.begun != r.Begun { // each ballot pauses the cluster, so they get rarer
		z.ballots = r.Tries
		z.rested = time.Now()
		if r.Tries > 0 {
			z.rested = z.rested.Add(system.Backoff{First: time.Second, Limit: time.Minute}.Delay(r.Tries - 1))
		}
	}
	z.begun = r.Begun
	if z.job == nil {
		z.untidy = true
		if z.job, err = z.cfg.Node.Vnodes().BeginResize(ctx, z.cfg.Node.OpenFiles(st.Ring.Policy.Split.To)); err != nil {
			return err
		}
		z.shown.Store(&status{job: z.job})
	}
	if err := z.job.Copy(ctx); err != nil {
		return err
	}
	if now := time.Now(); z.stage == uncopied && now.After(z.rested) {
		z.rested = now
	}
	z.stage = copied
	for ctx.Err() == nil && err == nil {
		waiting := ""
		if z.job.RunsQuerySince(z.rested) {
			waiting = errSlowQuery.Error()
		}
		if z.cfg.Router.Narrowed(z.longQuery()) {
			waiting = errNarrowed.Error()
		}
		for _, id := range z.cfg.Meta.State().Others(z.cfg.Self.ID) {
			if !z.cfg.Live.Up(id) {
				waiting = z.cfg.Meta.State().NameOf(id) + " is down"
			}
		}
		if waiting == "" && !time.Now().Before(z.rested) {
			return z.prepareBallot(ctx)
		}
		z.shown.Store(&status{z.job, waiting})
		system.Sleep(ctx, followEvery)
		err = z.job.Follow()
	}
	return errors.Join(err, ctx.Err())
}

// prepareBallot ends the phase of copying. WhileLeading normally resigns within the ballot, since other members may go on
// copying for long. If a ballot has failed, that may have taken too long, so it now resigns beforehand.
func (z *Resizer) prepareBallot(ctx context.Context) error {
	if err := z.job.CatchUp(ctx); err != nil || z.ballots == 0 {
		return err
	}
	return z.job.Resign(ctx)
}

// drain returns when no WhileLeading, transaction, delivery or narrowed coverage query is under way.
func (z *Resizer) drain(ctx context.Context) error {
	if err := z.job.Resign(ctx); err != nil {
		return err
	}
	return cmp.Or(z.job.Drain(ctx), z.awaitQueries(ctx, z.longQuery()))
}

// yieldingBallots is how many ballots are given up for a slow query that needs its vnode, which takes about two minutes.
// Later ones wait for it, so that a steady stream of such queries does not cancel the resize.
const yieldingBallots = 7

// pause returns when all requests of this node wait for the switch, or are queries that can go on through it.
func (z *Resizer) pause(ctx context.Context) error {
	if err := z.detachQueries(ctx); err != nil {
		return err
	}
	if err := z.job.Pause(ctx); err != nil {
		return err
	}
	if err := awaitRequests(ctx, z.cfg.Router.Quiet); err != nil {
		return err
	}
	return z.awaitQueries(ctx, 0)
}

func (z *Resizer) seal(ctx context.Context) (sum uint64, err error) {
	if err := z.detachQueries(ctx); err != nil { // again, since a failed try of this phase resumes them
		return 0, err
	}
	return z.job.Seal(ctx)
}

// detachQueries returns when no query needs the present vnodes any longer.
//
// Most queries can end without their vnode. Those of a vnode with hooks cannot, and all requests wait while the pause waits
// for them. So they get longQuery, or about a second if they are likely to end by then. Otherwise the ballot is given up.
func (z *Resizer) detachQueries(ctx context.Context) error {
	z.job.SuspendQueries()
	began := time.Now()
	limit := began.Add(z.longQuery() * 7 / 2)
	for {
		detached := z.job.DetachQueries()
		if detached {
			return nil
		}
		yields := z.ballots < yieldingBallots && time.Since(began) > z.longQuery() && z.job.QueryNeedsVnodeAt(limit)
		if yields || !system.Sleep(ctx, 2*time.Millisecond) {
			return errSlowQuery
		}
	}
}

func awaitRequests(ctx context.Context, done func() bool) error {
	for !done() {
		if !system.Sleep(ctx, 2*time.Millisecond) {
			return errors.New("requests are still under way")
		}
	}
	return nil
}

func (z *Resizer) longQuery() time.Duration { return z.cfg.Trips.Wait(longQuery, roundtrip.Stream) }

// awaitQueries returns when no narrowed coverage query has run for d or longer.
func (z *Resizer) awaitQueries(ctx context.Context, d time.Duration) error {
	for z.cfg.Router.Narrowed(d) {
		if !system.Sleep(ctx, 2*time.Millisecond) {
			return errNarrowed
		}
	}
	return nil
}

// failed cancels the resize, gives the ballot up, or waits.
func (z *Resizer) failed(ctx context.Context, st *metadata.State, err error) (again time.Duration) {
	r, phase := st.Resize, st.Ring.Policy.Split.Phase
	why := fmt.Sprintf("%s: %v", z.cfg.Self.Name, err)
	if pending := st.ResizePending(); errors.Is(err, errSlow) && len(pending) > 0 {
		why = fmt.Sprintf("%s did not finish the phase %q in time", z.cfg.Meta.State().NameOf(pending[0]), phase)
	}
	switch {
	case errors.Is(err, host.ErrCannotSplit):
		z.cfg.Log.Warn("resize cancelled", "err", err)
		err = z.propose(ctx, metadata.ResizeCancel(r.Begun, why))
	case phase > ring.Copying:
		if z.job != nil {
			z.job.Resume() // raft may take long, and the seal checks again that all is quiescent
		}
		err = z.propose(ctx, metadata.ResizeRetry(r.Basis, why))
		if err == nil {
			z.cfg.Log.Info("resize tries again", "phase", phase.String(), "err", why)
		}
	default:
		z.shown.Store(&status{z.job, err.Error()})
		z.cfg.Log.Debug("resize waits", "err", err)
		return retryAfter
	}
	if err != nil {
		z.cfg.Log.Debug("resize not changed", "err", err)
	}
	return followEvery
}

func (z *Resizer) propose(ctx context.Context, cmd metadata.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	return z.cfg.Meta.Propose(ctx, cmd)
}
