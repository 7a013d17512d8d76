package archive

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// idleBaseEvery is the time between two bases of a cluster that nobody writes to. They let its heartbeats expire.
const idleBaseEvery = 7 * 24 * time.Hour

// upkeep is the archiver's work beside the rounds: bases and retention, one job at a time.
type upkeep struct {
	job          *job  // nil if none runs
	ready        *Base // complete, but named by no segment yet
	wantsSegment bool  // the next round is stored even if it is empty

	baseAt, pruneAt   time.Time // not before
	baseFailures      int
	baseErr, pruneErr error // of the last job of each kind
}

// job is a goroutine. Its result is valid once done is closed.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	isBase bool
	base   *Base
	err    error
}

// tend collects the job that has ended, and starts the next that is due.
func (w *writer) tend(ctx context.Context) {
	if w.job != nil {
		select {
		case <-w.job.done:
			w.collect()
		default:
			return
		}
	}
	switch now, last := time.Now(), w.last; {
	case !w.leading || w.startOver || w.ready != nil:
	case w.baseDue() && !now.Before(w.baseAt):
		w.start(ctx, true, func(ctx context.Context) (*Base, error) { return w.makeBase(ctx, last) })
	case !now.Before(w.pruneAt):
		oldest := w.oldestKept()
		w.pruneAt = now.Add(min(w.Keep/16, time.Hour))
		w.start(ctx, false, func(ctx context.Context) (*Base, error) { return nil, w.archive.prune(ctx, oldest) })
	}
}

func (w *writer) baseDue() bool {
	b := w.last.Base
	if b == nil || w.last.End {
		return b == nil
	}
	age := w.last.Fixed.Sub(b.Time)
	return age >= w.BaseEvery && w.last.Changed > b.After || age >= max(w.BaseEvery, idleBaseEvery)
}

// oldestKept is the first moment that must stay restorable. A wrong clock, here or in the cluster, only makes it
// earlier.
func (w *writer) oldestKept() time.Time {
	now := time.Now()
	if w.last != nil && w.last.Fixed.Before(now) {
		now = w.last.Fixed
	}
	return now.Add(-w.Keep)
}

func (w *writer) start(ctx context.Context, isBase bool, run func(context.Context) (*Base, error)) {
	ctx, cancel := context.WithCancel(ctx)
	j := &job{cancel: cancel, done: make(chan struct{}), isBase: isBase}
	w.job = j
	go func() {
		defer close(j.done)
		defer cancel()
		j.base, j.err = run(ctx)
	}()
}

func (w *writer) collect() {
	j := w.job
	w.job, w.ready = nil, j.base
	if j.isBase {
		w.baseErr = explained("store a base", j.err)
	} else {
		w.pruneErr = explained("delete expired files", j.err)
	}
	w.Source.Upkeep(cmp.Or(w.baseErr, w.pruneErr))
	switch {
	case j.isBase && j.err != nil:
		w.Logger.Warn("base failed; retrying", "err", j.err)
		w.baseAt = time.Now().Add(system.Backoff{First: time.Second, Limit: 10 * time.Minute}.Delay(w.baseFailures))
		w.baseFailures++
		w.wantsSegment = true // so that the next try begins after a later segment, and deletes this one's remains
	case j.isBase:
		w.baseFailures = 0
	case j.err != nil:
		w.Logger.Warn("expired files were not deleted", "err", j.err)
	}
}

func explained(job string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", job, err)
}

// stopJob ends the job, and forgets a base that no segment names.
func (w *writer) stopJob() {
	if w.job != nil {
		w.job.cancel()
		<-w.job.done
	}
	w.job, w.ready = nil, nil
}

// makeBase backs the cluster up. It runs in a job, and uses only the fields of w that never change.
func (w *writer) makeBase(ctx context.Context, last *Head) (*Base, error) {
	if err := w.archive.dropUnfinished(ctx, last); err != nil {
		w.Logger.Warn("unfinished bases were not deleted", "err", err)
	}
	parts, err := w.Source.Base(ctx)
	if err != nil {
		return nil, err
	}
	return w.archive.writeBase(ctx, last.Number, parts)
}
