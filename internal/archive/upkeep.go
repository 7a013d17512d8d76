package archive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// idleBaseEvery is the time between two bases of a cluster that nobody writes to. They let its heartbeats expire.
const idleBaseEvery = 7 * 24 * time.Hour

// upkeep is the archiver's work beside the rounds: bases, retention and audits, one job at a time.
type upkeep struct {
	job          *job  // nil if none runs
	ready        *Base // complete, but named by no segment yet
	wantsSegment bool  // the next round is stored even if it is empty

	baseAt, pruneAt, auditAt    time.Time // not before
	activeAt                    time.Time // see idleAfter
	baseFailures                int
	baseErr, pruneErr, auditErr error // of the last job of each kind

	auditor auditor
	audited bool   // it has seen the files of the newest state
	damage  error  // why the newest state cannot be restored
	damaged string // the name of that state's base
	lost    string // see auditor

	gap   string // the newest that this session has ended
	gapAt time.Time

	warnedOfVersions bool
}

type jobKind int

const (
	baseJob jobKind = iota
	pruneJob
	auditJob
)

// job is a goroutine. Its result is valid once done is closed.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	kind   jobKind
	last   *Head // when it began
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
	e := w.effort()
	switch now, last := time.Now(), w.last; {
	case !w.leading || w.startOver || w.ready != nil:
	case w.baseDue() && !now.Before(w.baseAt):
		w.start(ctx, baseJob, func(ctx context.Context) (*Base, error) { return w.makeBase(ctx, last) })
	case last.Base != nil && !last.End && !now.Before(w.auditAt) && !w.auditAt.After(w.pruneAt):
		w.auditAt = now.Add(e.auditEvery)
		w.start(ctx, auditJob, func(ctx context.Context) (*Base, error) { return nil, w.audit(ctx, last, e) })
	case !now.Before(w.pruneAt):
		oldest := w.oldestKept()
		w.pruneAt = now.Add(min(w.Keep/16, e.pruneEvery))
		w.start(ctx, pruneJob, func(ctx context.Context) (*Base, error) { return nil, w.prune(ctx, last, oldest) })
	}
}

// prune runs in a job.
func (w *writer) prune(ctx context.Context, last *Head, oldest time.Time) error {
	if !w.archive.justLeapt(ctx, oldest, last) {
		if err := w.archive.prune(ctx, oldest); err != nil {
			return err
		}
	}
	return deleteRange(ctx, w.archive.pending(), "", basePrefix(last.Number+1))
}

// audit runs in a job. It first writes again what the archiver has in memory.
func (w *writer) audit(ctx context.Context, last *Head, e effort) error {
	err := w.restoreLabel(ctx, w.archive, last)
	if err == nil {
		_, err = w.archive.writeRoster(ctx)
	}
	if err != nil {
		return errors.New(err.Error()) // without its cause: a new base would not mend it
	}
	return w.auditor.audit(ctx, w.archive, last, e)
}

func (w *writer) restoreLabel(ctx context.Context, a *Archive, last *Head) error {
	wasLost, err := a.restoreLabel(ctx, last)
	if wasLost && err == nil {
		w.Logger.Warn("a lost file was stored again", "name", labelName)
	}
	return err
}

func (w *writer) baseDue() bool {
	b := w.last.Base
	if b == nil || w.last.End {
		return b == nil
	}
	if w.damage != nil || b.After < w.last.KeysSince {
		return true
	}
	age := w.last.Fixed.Sub(b.Time)
	return age < 0 || age >= w.BaseEvery && w.last.Changed > b.After || age >= max(w.BaseEvery, idleBaseEvery)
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

func (w *writer) start(ctx context.Context, kind jobKind, run func(context.Context) (*Base, error)) {
	ctx, cancel := context.WithCancel(ctx)
	j := &job{cancel: cancel, done: make(chan struct{}), kind: kind, last: w.last}
	w.job = j
	go func() {
		defer close(j.done)
		defer cancel()
		j.base, j.err = run(ctx)
	}()
}

func (w *writer) collect() {
	j := w.job
	w.job = nil
	w.ready = j.base
	if j.err != nil {
		w.noteActivity()
	}
	switch j.kind {
	case baseJob:
		w.collectBase(j)
	case pruneJob:
		w.collectPrune(j)
	case auditJob:
		w.collectAudit(j)
	}
}

func (w *writer) collectBase(j *job) {
	w.baseErr = explained("store a base", j.err)
	if j.err == nil {
		w.ready.Mends = w.damage != nil
		w.baseFailures = 0
		return
	}
	w.Logger.Warn("base failed; retrying", "err", j.err)
	w.baseAt = time.Now().Add(system.Backoff{First: time.Second, Limit: 10 * time.Minute}.Delay(w.baseFailures))
	w.baseFailures++
	w.wantsSegment = true // so that the next try begins after a later segment, and deletes this one's remains
}

func (w *writer) collectPrune(j *job) {
	w.pruneErr = explained("delete expired files", j.err)
	if j.err != nil {
		w.Logger.Warn("expired files were not deleted", "err", j.err)
	}
	if s, ok := w.Folder.Store.(store.Versioned); ok && s.KeptVersions() != nil && !w.warnedOfVersions {
		w.warnedOfVersions = true
		w.Logger.Warn("expired files stay in the bucket as earlier versions; allow s3:ListBucketVersions and s3:DeleteObjectVersion, "+
			"or let a lifecycle rule expire noncurrent versions", "err", s.KeptVersions())
	}
}

func (w *writer) collectAudit(j *job) {
	w.audited = true
	w.auditErr = nil
	w.lost = w.auditor.lost
	switch {
	case unrestorable(j.err):
		w.Logger.Error("the archive cannot be restored; storing a new base", "err", j.err)
		w.damage = j.err
		w.damaged = j.last.Base.Name
	case j.err != nil:
		w.Logger.Warn("the archive's files were not checked", "err", j.err)
		w.auditErr = explained("check its files", j.err)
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
	w.job = nil
	w.ready = nil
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
