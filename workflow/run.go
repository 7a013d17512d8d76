package workflow

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/replay"
)

// Run is the handle through which a workflow function takes its steps. It is valid only during that call of the
// function, and only on its goroutine.
type Run struct {
	replay  *replay.Replay
	service *service
	batches batchTotals
}

// The limits of a run's journal (its recorded steps). The cluster's status warns at half of either limit. Undo
// functions get their own allowance of the same size.
const (
	MaxSteps = record.MaxSteps // 2,000
	MaxBytes = record.MaxBytes // 8 MiB, of the outcomes that the function has read
)

// Key is the key under which the run was started.
func (w *Run) Key() string { return w.replay.Key }

// Caller returns the end user who started the run or its parent. It is empty if trusted code started the run.
func (w *Run) Caller() string { return w.replay.Origin.Caller }

// Undo registers a compensation. If the function returns an error, its open steps are cancelled and awaited, and then
// the Undo functions run, last first. They may take steps, and their waits cannot be cancelled. If one returns an
// error, the run is held until [Workflow.Retry] or [Workflow.SkipUndo].
//
// Register the compensation before its step, because a cancel may interrupt the wait for a step that still takes
// effect. The compensation must therefore be harmless if the step has failed. For a batch, register it right after
// [Each] returns, which it does with all outcomes even after a cancel.
func (w *Run) Undo(fn func() error) { w.replay.AddUndo(fn) }

// Canceled reports whether a cancel of this run has interrupted one of its waits so far. Use it to distinguish that
// from the ErrCanceled of a cancelled child or task. If the function has not called Canceled after a cancel, and then
// completes, restarts, or waits for anything but the tasks, calls and children of a clean-up, the cluster's status warns.
func (w *Run) Canceled() bool { return w.replay.Canceled() }

// Logger returns the node's logger, with the run's service, key and workflow. It writes a line when the function first
// gets there, and not in later replays. A line can appear twice if its turn did not commit, as in a crash.
func (w *Run) Logger() *slog.Logger { return w.replay.Logger() }

// Now is a step that returns the cluster's time.
func (w *Run) Now() time.Time {
	now, _ := Local(w, record.NowName, func() (int64, error) { return w.replay.Tx.Now().UnixMicro(), nil })
	return time.UnixMicro(now).UTC()
}

// Rand is a step that returns a source of random numbers. They are not fit for secrets: draw those in a Local step.
func (w *Run) Rand() *rand.Rand {
	seed, _ := Local(w, record.RandName, func() ([2]uint64, error) { return [2]uint64{rand.Uint64(), rand.Uint64()}, nil })
	return rand.New(rand.NewPCG(seed[0], seed[1]))
}

// Future is a step that has begun, and will have an R or an error.
type Future[R any] struct {
	run   *Run
	step  *record.Step // nil if another goroutine has asked for it
	codec typed.Codec  // of its outcome
}

func newFuture[R any](w *Run, s *record.Step, codec typed.Codec) *Future[R] {
	if s != nil && w.replay.Mode == replay.Inspected && s.Progress == record.StepSucceeded { // the replay may end before it reads the outcome
		decode.Inspect[R](w.replay.Tx, w.replay.Origin.Workflow, s, codec, s.Outcome(w.replay.Tx))
	}
	return &Future[R]{run: w, step: s, codec: codec}
}

// Step is a Future of any type.
type Step interface{ journaled() *record.Step }

func (f *Future[R]) journaled() *record.Step { return f.step }

// Wait waits for the step to finish, and returns its outcome. It may be called more than once. If the run is
// cancelled meanwhile, Wait returns ErrCanceled, and the step keeps running.
//
// errors.Is matches a step's error with those of typed.NewError and package ringcore by code, and with others by text.
func (f *Future[R]) Wait() (R, error) {
	if err := f.Err(); err != nil {
		var zero R
		return zero, err
	}
	return resultOf[R](f.run, f.step, f.codec)
}

// Err is Wait for a step whose value is not needed.
func (f *Future[R]) Err() error {
	w := f.run
	if err := w.replay.Enter(); err != nil {
		return err
	}
	if err := w.replay.Await(f.step, func() { w.replay.Receive(f.step) }, f.step); err != nil {
		return err
	}
	_, err := w.replay.Read(f.step)
	return err
}

// Cancel asks the step to end with ErrCanceled. A task or a child may still succeed, and a [Call] cannot be
// cancelled.
func (f *Future[R]) Cancel() { f.run.replay.Cancel(f.step) }

// First waits until one of the steps has finished, and returns the one that finished first. The other steps
// continue, and consume no signal. The only error is ErrCanceled.
func (w *Run) First(steps ...Step) (Step, error) {
	if err := w.replay.Enter(); err != nil {
		return nil, err
	}
	if len(steps) == 0 {
		w.replay.Misfit("First has no steps to wait for")
	}
	rivals := make([]*record.Step, len(steps))
	for i, s := range steps {
		rivals[i] = s.journaled()
	}
	race := w.replay.Take(record.Target{Kind: record.FirstStep}, nil, func(*record.Step) error { return nil })
	if err := w.replay.Await(race, func() { w.replay.Judge().Decide(race, rivals) }, rivals...); err != nil {
		return nil, err
	}
	winner, err := resultOf[int](w, race, nil)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(rivals, func(s *record.Step) bool { return s.Index == winner })
	if i < 0 {
		w.replay.Mismatch("step %d has won %v, and the code no longer waits for it there", winner+1, race)
	}
	w.replay.Judge().NoteRace(rivals, rivals[i])
	return steps[i], nil
}
