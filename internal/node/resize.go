package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	followEvery = 50 * time.Millisecond  // how often the children get what has changed, while other members copy
	resizeRetry = 250 * time.Millisecond // after a failure in the phase of copying
	longQuery   = 300 * time.Millisecond // a narrowed coverage query that has run this long puts the next try off
	stopGrace   = 500 * time.Millisecond // for the former vnodes to close before their successors open
)

// resizer does this node's part of resizes. One goroutine runs it.
type resizer struct {
	c        *core
	job      *host.Resize // nil unless slots are being split
	begun    ring.Epoch   // of the job's resize
	copied   bool         // the job has got through the phase of copying
	sealed   bool         // and through the seal of the present try
	reported ring.Epoch   // the basis of the last phase that is reported
	rested   time.Time    // no new try before this
	tries    int          // the Resize.Tries from which rested was computed
	untidy   bool         // files of another size may exist

	shown atomic.Pointer[resizeStatus]
}

// resizeStatus is what other goroutines see of a resizer.
type resizeStatus struct {
	job     *host.Resize
	waiting string
}

func (z *resizer) progress() (p view.ResizeProgress) {
	if s := z.shown.Load(); s != nil {
		if p.Waiting = s.waiting; s.job != nil {
			p.Copied, p.Total = s.job.Progress()
		}
	}
	return p
}

// run follows the State until the core closes.
func (z *resizer) run() {
	c := z.c
	for z.untidy = true; c.ctx.Err() == nil; {
		changed, st := c.meta.Changed(), c.meta.State()
		var again <-chan time.Time
		switch {
		case !st.Current(c.self.ID): // it is about to stop, or to return to another cluster
		case st.Ring.Q() != c.vnodes().Ring().Q():
			if err := z.switchOver(); err != nil {
				c.n.fail(fmt.Errorf("open the vnodes of the resized ring: %w", err))
				<-c.ctx.Done()
			}
			continue
		case st.Resize != nil:
			again = time.After(z.step(st))
		default:
			z.discard()
		}
		select {
		case <-changed:
		case <-again:
		case <-c.ctx.Done():
		}
	}
	if z.job != nil {
		z.note("copies not closed cleanly", z.job.Close())
	}
}

func (z *resizer) note(message string, err error) {
	if err != nil && z.c.ctx.Err() == nil {
		z.c.n.log.Warn(message, "err", err)
	}
}

// forget drops the job, which is closed or has become the host.
func (z *resizer) forget() {
	z.job, z.copied, z.sealed, z.reported = nil, false, false, 0
}

// discard deletes the files of other sizes. The State has shown that they are not needed: it is durable from the promise
// on, so it cannot be one from before a switch.
func (z *resizer) discard() {
	z.shown.Store(nil)
	if z.job == nil && !z.untidy {
		return
	}
	if z.job != nil {
		z.job.Resume()
	}
	err := z.c.meta.Persist() // and a restart must not return to a State that needs them
	switch {
	case err != nil && z.job != nil:
		err = errors.Join(err, z.job.Close())
	case z.job != nil:
		err = z.job.Discard()
	case err == nil:
		err = z.c.vnodes().RemoveOtherSizes()
	}
	z.forget()
	z.untidy = err != nil
	z.note("files of another ring size not deleted", err)
}

// step does what is due in the resize of st, and says when to call again if the State stays the same.
func (z *resizer) step(st *metadata.State) time.Duration {
	r, phase := st.Resize, st.Ring.Policy.Split.Phase
	if phase == ring.Copying && (z.job == nil || z.job.Broken() || z.begun != r.Begun) {
		z.discard()
	}
	if phase == ring.Copying && z.job != nil {
		z.sealed = false
		z.job.Resume()
	}
	inPhase := func(now *metadata.State) bool { return now.Resize != nil && now.Resize.Basis == r.Basis }
	ctx, cancel := z.c.meta.While(z.c.ctx, func(now *metadata.State) bool { return inPhase(now) && !z.c.meta.Abandoned(now) })
	defer cancel()
	var err error
	switch {
	case phase > ring.Copying && (!z.copied || z.begun != r.Begun):
		err = errors.New("it has started or joined meanwhile")
	case phase > ring.Copying && z.job.Broken():
		err = errors.New("it must copy its slots again")
	case z.c.meta.Abandoned(st):
		z.job.Resume()
		err = cmp.Or(z.job.Follow(), errSlow) // raft may be away for long, and the tails grow
	case z.reported != r.Basis:
		err = z.finishPhase(ctx, st)
	case phase < ring.Sealed:
		err = z.job.Follow()
	}
	if now := z.c.meta.State(); err != nil && inPhase(now) && z.c.ctx.Err() == nil {
		return z.failed(now, err)
	}
	z.shown.Store(&resizeStatus{job: z.job})
	return followEvery
}

var (
	errSlow     = errors.New("too slow")
	errNarrowed = errors.New("a coverage query of only some partitions is under way")
)

// finishPhase does this node's work of the phase, and reports it.
func (z *resizer) finishPhase(ctx context.Context, st *metadata.State) (err error) {
	began := time.Now()
	var sum uint64
	var point wire.Failpoint
	switch st.Ring.Policy.Split.Phase {
	case ring.Copying:
		err, point = z.copy(ctx, st), wire.ResizeCopied
	case ring.Draining:
		err, point = cmp.Or(z.job.Drain(ctx), z.awaitQueries(ctx, longQuery)), wire.ResizeDrained
	case ring.Paused:
		err, point = z.pause(ctx), wire.ResizePaused
	case ring.Sealed:
		sum, err = z.job.Seal(ctx)
		point, z.sealed = wire.ResizeSealed, z.sealed || err == nil
	}
	if err == nil {
		z.c.n.log.Info("phase of the resize done", "phase", st.Ring.Policy.Split.Phase.String(), "elapsed", time.Since(began))
		err = z.pass(point)
	}
	if err == nil {
		if err = z.report(ctx, st, sum); err != nil && z.c.meta.Abandoned(st) {
			err = errSlow
		}
	}
	if point == wire.ResizeSealed {
		_ = z.pass(wire.ResizeReported) // nothing can fail here
	}
	return err
}

// report tells raft that this node is done with the phase. The last report needs its promise.
func (z *resizer) report(ctx context.Context, st *metadata.State, sum uint64) error {
	if st.Ring.Policy.Split.Phase == ring.Sealed {
		if err := z.c.meta.Promise(ctx, st); err != nil {
			return err
		}
		if err := z.pass(wire.ResizePromised); err != nil {
			return err
		}
	}
	err := z.c.meta.Propose(ctx, metadata.ResizeDone(z.c.self.ID, st.Resize.Basis, sum))
	if err == nil {
		z.reported = st.Resize.Basis
	}
	return err
}

func (z *resizer) pass(p wire.Failpoint) error {
	if hook := z.c.n.cfg.Failpoint; hook != nil {
		return hook(p)
	}
	return nil
}

// copy splits the slots, and returns when a try has a chance.
func (z *resizer) copy(ctx context.Context, st *metadata.State) (err error) {
	c, r := z.c, st.Resize
	if z.tries != r.Tries || z.begun != r.Begun { // each try pauses the cluster, so they get rarer
		z.tries, z.rested = r.Tries, time.Now()
		if r.Tries > 0 {
			z.rested = z.rested.Add(system.Backoff{First: time.Second, Limit: time.Minute}.Delay(r.Tries - 1))
		}
	}
	if z.begun = r.Begun; z.job == nil {
		z.untidy = true
		if z.job, err = c.vnodes().BeginResize(ctx, c.openFiles(st.Ring.Policy.Split.To)); err != nil {
			return err
		}
		z.shown.Store(&resizeStatus{job: z.job})
	}
	if err := z.job.Copy(ctx); err != nil {
		return err
	}
	for z.copied = true; ctx.Err() == nil && err == nil; err = z.job.Follow() {
		waiting := ""
		if c.router.Narrowed(longQuery) {
			waiting = errNarrowed.Error()
		}
		for _, id := range c.others() {
			if !c.live.Up(id) {
				waiting = c.name(id) + " is down"
			}
		}
		if waiting == "" && !time.Now().Before(z.rested) {
			return z.job.CatchUp(ctx)
		}
		z.shown.Store(&resizeStatus{z.job, waiting})
		system.Sleep(ctx, followEvery)
	}
	return errors.Join(err, ctx.Err())
}

// pause returns when all requests of this node wait for the switch.
func (z *resizer) pause(ctx context.Context) error {
	if err := z.job.Pause(ctx); err != nil {
		return err
	}
	for !z.c.router.Quiet() {
		if !system.Sleep(ctx, 2*time.Millisecond) {
			return errors.New("requests are still under way")
		}
	}
	return z.awaitQueries(ctx, 0)
}

// awaitQueries returns when no narrowed coverage query has run for d or longer.
func (z *resizer) awaitQueries(ctx context.Context, d time.Duration) error {
	for z.c.router.Narrowed(d) {
		if !system.Sleep(ctx, 2*time.Millisecond) {
			return errNarrowed
		}
	}
	return nil
}

// failed cancels the resize, gives the try up, or waits.
func (z *resizer) failed(st *metadata.State, err error) (again time.Duration) {
	c, r, phase := z.c, st.Resize, st.Ring.Policy.Split.Phase
	why := fmt.Sprintf("%s: %v", c.self.Name, err)
	if pending := st.ResizePending(); errors.Is(err, errSlow) && len(pending) > 0 {
		why = fmt.Sprintf("%s did not finish the phase %q in time", c.name(pending[0]), phase)
	}
	switch {
	case errors.Is(err, host.ErrCannotSplit):
		c.n.log.Warn("resize cancelled", "err", err)
		err = c.proposePolicy(metadata.ResizeCancel(r.Begun, why))
	case phase > ring.Copying:
		if z.job != nil {
			z.job.Resume() // raft may take long, and the seal checks the drain again
		}
		if err = c.proposePolicy(metadata.ResizeRetry(r.Basis, why)); err == nil {
			c.n.log.Info("resize tries again", "phase", phase.String(), "err", why)
		}
	default:
		z.shown.Store(&resizeStatus{z.job, err.Error()})
		c.n.log.Debug("resize waits", "err", err)
		return resizeRetry
	}
	if err != nil {
		c.n.log.Debug("resize not changed", "err", err)
	}
	return followEvery
}

// switchOver replaces the vnodes by those of the ring in force.
func (z *resizer) switchOver() (err error) {
	c, old, began := z.c, z.c.vnodes(), time.Now()
	_ = z.pass(wire.ResizeSwitch) // nothing can fail here
	stopped := make(chan struct{})
	go func() { defer close(stopped); old.Stop() }()
	defer func() { <-stopped }()
	grace := time.After(stopGrace)
	// Before the children take writes: a recovery from an earlier State would delete them.
	if err := c.meta.Persist(); err != nil {
		return fmt.Errorf("the switch is not saved, so this node stops; see to its disk and start it again: %w", err)
	}
	select {
	case <-stopped:
	case <-grace:
	}
	var next *host.Manager
	switch {
	case z.sealed:
		next, err = z.job.Switch()
	case z.job != nil:
		err = errors.Join(errors.New("the switch was committed without this node's seal"), z.job.Close())
	default: // it has restarted since the seal
		next, err = c.openHost(false)
	}
	if z.forget(); err != nil {
		return err
	}
	next.InheritRepairs(old)
	c.useHost(next)
	c.n.notify()
	c.n.log.Info("ring resized", "partitions", next.Ring().Q(), "elapsed", time.Since(began))
	_ = z.pass(wire.ResizeSwitched)
	<-stopped
	z.note("former vnodes not closed cleanly", old.Delete())
	z.untidy = true
	z.discard()
	return nil
}
