package workflow

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/typed"
)

// Run is the handle through which a workflow function takes its steps. It is valid only during that call of the
// function, and only on its goroutine.
type Run struct {
	*turn
	key      string
	origin   origin
	steps    []*step // the journal
	mode     mode
	checking *checks // nil unless a test looks for nondeterminism

	// How far this call has come.
	taken       int // steps, old and new
	begun       int // new steps
	bytesRead   int
	batches     batchTotals
	long        bool // it is past half of a limit
	inLocal     bool
	behind      bool     // it has not yet come to the wait at which the last turn ended
	asked       []string // the changes for which it has called Has
	cancelsSeen int
	heedsCancel bool // Canceled has returned true
	undoing     bool
	undoFrom    int // the steps that it had taken by then
	undos       []func() error
	undo        undoCall // the present one
	order       order
	position    int // counts the steps, waits and Undo functions that it has passed
	gathered    int // results that it has first waited for since its last step
	sightings   sightings
	logger      *slog.Logger // nil until the function asks for it

	// How it has ended.
	stopped stop
	waiting []int
	reason  string
	stack   []byte // of a panic
	escapes escapes

	stoppingBatch bool // it waits for the tasks of a cancelled batch, and the function has yet to see the cancel

	exhausted *step // see exhaustedStep
}

// mode is what a call of the function is for.
type mode uint8

const (
	live      mode = iota
	inspected      // by "service check": it changes nothing, but warns
	dry            // it changes nothing
	detached       // it is dry, and has no Tx
)

func (t *turn) newRun(o origin, steps []*step) *Run {
	return &Run{turn: t, key: string(t.tx.Key()), origin: o, steps: steps, behind: len(t.header.Waiting) > 0}
}

// Key is the key under which the run was started.
func (w *Run) Key() string { return w.key }

// Caller returns the end user who started the run or its parent. It is empty if trusted code started the run.
func (w *Run) Caller() string { return w.origin.Caller }

// Undo registers a compensation. If the function returns an error, its open steps are cancelled and awaited, and then
// the Undo functions run, last first. They may take steps, and their waits cannot be cancelled. If one returns an
// error, the run is held until [Workflow.Retry] or [Workflow.SkipUndo].
//
// Register the compensation before its step, because a cancel may interrupt the wait for a step that still takes
// effect. The compensation must therefore be harmless if the step has failed. For a batch, register it right after
// [Each] returns, which it does with all outcomes even after a cancel.
func (w *Run) Undo(fn func() error) {
	if w.enter() != nil {
		return
	}
	if w.undoing {
		w.misfit("an Undo function calls Undo")
	}
	w.undos = append(w.undos, fn)
}

// The names of the package's own local steps.
const (
	nowName  = "now"
	randName = "rand"
)

// Now is a step that returns the cluster's time.
func (w *Run) Now() time.Time {
	now, _ := Local(w, nowName, func() (int64, error) { return w.tx.Now().UnixMicro(), nil })
	return time.UnixMicro(now).UTC()
}

// Rand is a step that returns a source of random numbers. They are not fit for secrets: draw those in a Local step.
func (w *Run) Rand() *rand.Rand {
	seed, _ := Local(w, randName, func() ([2]uint64, error) { return [2]uint64{rand.Uint64(), rand.Uint64()}, nil })
	return rand.New(rand.NewPCG(seed[0], seed[1]))
}

// Future is a step that has begun, and will have an R or an error.
type Future[R any] struct {
	run   *Run
	step  *step       // nil if another goroutine has asked for it
	codec typed.Codec // of its outcome
}

func newFuture[R any](w *Run, s *step, codec typed.Codec) *Future[R] {
	if s != nil && w.mode == inspected && s.progress == succeeded { // the replay may end before it reads the outcome
		inspect[R](w.tx, w.origin.Workflow, s, codec, s.outcome(w.tx))
	}
	return &Future[R]{run: w, step: s, codec: codec}
}

// Step is a Future of any type.
type Step interface{ journaled() *step }

func (f *Future[R]) journaled() *step { return f.step }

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
	if err := w.enter(); err != nil {
		return err
	}
	if err := w.await(f.step, func() { w.receive(f.step) }, f.step); err != nil {
		return err
	}
	_, err := w.read(f.step)
	return err
}

// Cancel asks the step to end with ErrCanceled. A task or a child may still succeed, and a [Call] cannot be
// cancelled.
func (f *Future[R]) Cancel() {
	if f.run.enter() != nil {
		return
	}
	if f.step.wonIn != f.run { // a winner had ended by now, even if a retry has begun it again
		f.run.sight(f.step, false)
		f.run.cancel(f.step)
	}
	f.run.position++
}

func (w *Run) cancel(s *step) {
	if s.progress == open && s.kind != callStep {
		w.beforeWrite()
		if w.unreachable(s) {
			w.misfit("%v cannot be cancelled, since this node lacks its service", s)
		}
		w.cancelStep(s)
	}
}

// First waits until one of the steps has finished, and returns the one that finished first. The other steps
// continue, and consume no signal. The only error is ErrCanceled.
func (w *Run) First(steps ...Step) (Step, error) {
	if err := w.enter(); err != nil {
		return nil, err
	}
	if len(steps) == 0 {
		w.misfit("First has no steps to wait for")
	}
	rivals := make([]*step, len(steps))
	for i, s := range steps {
		rivals[i] = s.journaled()
	}
	race := w.take(target{kind: firstStep}, nil, func(*step) error { return nil })
	if err := w.await(race, func() { w.decide(race, rivals) }, rivals...); err != nil {
		return nil, err
	}
	winner, err := resultOf[int](w, race, nil)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(rivals, func(s *step) bool { return s.index == winner })
	if i < 0 {
		w.misfit("step %d has won %v, and the code no longer waits for it there", winner+1, race)
	}
	w.noteRace(rivals, rivals[i])
	return steps[i], nil
}

// decide gives a race its winner, if there is one.
func (w *Run) decide(race *step, rivals []*step) {
	var winner *step
	var earliest int64
	for _, s := range rivals {
		at, ready := w.readyAt(s)
		if ready && (winner == nil || at < earliest) {
			winner = s
			earliest = at
		}
	}
	if winner != nil {
		w.beforeWrite()
		winner = w.enforceDeadline(winner, earliest, rivals)
		w.warnOfLateDeadline(winner, rivals)
		w.receive(winner)
		w.settle(race, mustEncode(winner.index), nil)
	}
}

// readyAt returns since when a wait for s would return at once.
func (w *Run) readyAt(s *step) (at int64, ready bool) {
	if s.kind == signalStep && !s.done() {
		_, unread, found := oldestSignal(w.tx, s.name)
		return unread.At, found
	}
	return s.ended, s.done()
}
