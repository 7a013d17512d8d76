package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/ringcore/ringcore/typed"
)

// The limits of all batches of a run together. The cluster's status warns at half of the limits on items.
const (
	MaxItems      = 200_000
	MaxBatchBytes = 32 << 20 // limits the encoded items and, separately, their results
)

// ErrResultDropped is the outcome of an item whose task has succeeded, but whose result would exceed MaxBatchBytes.
var ErrResultDropped = typed.NewError("result_dropped", 413)

// Pace limits how fast [Each] runs its tasks. Retries count like first tries.
type Pace struct {
	AtOnce    int     // how many tasks run at the same time, at most 1,000; 16 if zero
	PerSecond float64 // how many start in a second, evenly spaced; no limit if zero. 0.5 is one every two seconds
}

const (
	defaultAtOnce = 16
	maxAtOnce     = 1000
	minPerSecond  = 1e-6
)

func (p Pace) check() error {
	validRate := p.PerSecond == 0 || p.PerSecond >= minPerSecond
	if p.AtOnce < 0 || p.AtOnce > maxAtOnce || !validRate {
		return fmt.Errorf("its Pace is %+v: choose an AtOnce of 0 to %d, and a PerSecond of 0 or at least %f", p, maxAtOnce, minPerSecond)
	}
	return nil
}

// gap is the time between two starts.
func (p Pace) gap() time.Duration {
	if p.PerSecond == 0 {
		return 0
	}
	return time.Duration(math.Ceil(float64(time.Second) / p.PerSecond))
}

// Outcome is the result or the error of one item of [Each]. errors.Is works on Err as on the error of [Future.Wait].
type Outcome[R any] struct {
	Value R
	Err   error
}

// Each runs a task of the workflow's service for each item, waits for all of them, and returns their outcomes in the
// order of the items. The whole batch is one step.
//
// Each item has the task's own timeout and retries, and a run.ID of its own that never changes. An item that fails
// stops no other, and does not make Each fail: look at the outcomes. If a task returns typed.RetryAfter, the whole batch
// waits that long.
//
// The only error is ErrCanceled. When the run is cancelled, Each starts no more tasks, cancels those that are running,
// and waits for them. It still returns all outcomes; those of the unfinished items are ErrCanceled.
//
// Every replay must pass the same items in the same order, or the run is held.
func Each[A, R any](w *Run, task typed.Task[A, R], items []A, pace Pace) ([]Outcome[R], error) {
	list := itemList[A]{run: w, codec: task.Codec, items: items}
	s := w.take(target{kind: eachStep, name: task.Name}, nil, func(s *step) error {
		if task.Service != w.service.name {
			return fmt.Errorf("%s belongs to service %q: run the batch in a child workflow of that service", task.Name, task.Service)
		}
		if !task.In(w.service.methods) {
			return w.service.unregistered("task")
		}
		return w.beginBatch(s, pace, task.AtOnce, func() batchRecord {
			id := w.idOfBatch(s, task.FirstName(w.service.methods))
			return batchRecord{ID: id, IDsByValue: true, Items: len(items), ItemBytes: list.size(), Room: MaxBatchBytes - w.batches.resultBytes}
		})
	})
	if s == nil {
		return nil, errOtherGoroutine
	}
	b := s.loadBatch(w.tx)
	w.checkNotStopped()
	list.compare(b)
	w.countItems(b)
	if w.mode == inspected && !s.done() {
		inspectResults[R](w, b, answersOf(task.Codec))
	}
	err := w.await(s, func() { list.launch(b) }, s)
	if err != nil {
		w.stoppingBatch = true
		w.cancel(s)
		if w.mode == live {
			w.cancelTriesNow([]*step{s})
		}
		w.finish([]*step{s})
		w.stoppingBatch = false
	}
	_, _ = w.read(s) // the step fails if an item does, which lets a retry find it
	w.batches.resultBytes += b.ResultBytes
	if b.unfinished() > 0 {
		err = ErrCanceled
	}
	return outcomesOf[R](w, b, answersOf(task.Codec)), err
}

// batchTotals are the sums over the batches that a call of the function has passed.
type batchTotals struct{ items, itemBytes, resultBytes int }

// idOfBatch is idOf with the place among the task's batches. A restored run may need more steps to fetch the same list.
func (w *Run) idOfBatch(s *step, task string) string {
	place := 0
	for _, earlier := range w.steps[:s.index] {
		if earlier.kind == eachStep && w.service.methods.Same(earlier.name, task) {
			place++
		}
	}
	return derive(w.header.Course.Seed, "batch", place, task, w.undoing)
}

func (w *Run) countItems(b *batch) {
	w.checkLimit(w.batches.items+b.Items, MaxItems)
	w.checkLimit(w.batches.itemBytes+b.ItemBytes, MaxBatchBytes)
	w.batches.items += b.Items
	w.batches.itemBytes += b.ItemBytes
}

// beginBatch stores the record of a new batch, or rewinds that of one which is retried.
func (w *Run) beginBatch(s *step, pace Pace, taskAtOnce int, describe func() batchRecord) error {
	if err := pace.check(); err != nil {
		return err
	}
	if w.tx.Capability(journalCapability) == 0 {
		return fmt.Errorf("a batch needs the capability %s: upgrade all members, or restart them without --hold", journalCapability)
	}
	if s.retaken {
		s.loadBatch(w.tx).Pass = pass{Repeats: true}
	} else {
		s.batch = &batch{step: s, batchRecord: describe()}
	}
	s.ticket = 1 + rand.Uint32N(math.MaxInt32) // also in a run that has begun in format 1
	w.header.Course.Format = format2
	s.batch.AtOnce = cmp.Or(pace.AtOnce, defaultAtOnce)
	if taskAtOnce > 0 { // further tries would wait in the node, where no RetryAfter stops them
		s.batch.AtOnce = min(s.batch.AtOnce, taskAtOnce)
	}
	s.batch.Gap = pace.gap()
	w.willHave(longValues)
	s.batch.store(w.tx)
	return nil
}

// itemList is the items that one call of the function passes to Each.
type itemList[A any] struct {
	run   *Run
	codec typed.Codec
	items []A
}

func (l itemList[A]) encode(i int) (encoded []byte) {
	var err error
	if l.codec == nil {
		encoded, err = typed.EncodeArguments(l.run.tx, l.items[i])
	} else {
		encoded, err = typed.Encode(l.run.tx, l.codec, l.items[i], nil)
	}
	if err != nil {
		l.run.misfit("items[%d] of step %d cannot be stored: %v", i, l.run.taken, err)
	}
	if len(encoded) > maxValue {
		l.run.checkSize(encoded, fmt.Sprintf("items[%d] of step %d", i, l.run.taken))
	}
	return encoded
}

// size returns the bytes of all items. It stops counting beyond what any run may have.
func (l itemList[A]) size() (total int) {
	for i := 0; i < min(len(l.items), 2*MaxItems) && total <= 2*MaxBatchBytes; i++ {
		total += len(l.encode(i))
	}
	return total
}

// launch stores the items, over as many turns as that takes, and then starts the first tasks.
func (l itemList[A]) launch(b *batch) {
	if b.Pass.Launched || b.step.progress == canceling {
		return
	}
	w := l.run
	w.beforeWrite()
	for b.Stored < b.Items && w.bytesWritten < itemBytesPerTurn {
		w.bytesWritten += b.storeChunk(w.tx, l.encode)
	}
	b.store(w.tx)
	if b.Stored < b.Items {
		w.interrupt(yields)
	}
	l.compare(b)
	b.Pass.Launched = true
	w.pump(b)
}

// compare holds the run unless the items are those of the batch. While they are being stored it only counts them,
// which keeps the cost of those turns linear.
func (l itemList[A]) compare(b *batch) {
	w := l.run
	if len(l.items) != b.Items {
		w.misfit("%v has %d items, and the code gives it %d: a release has changed them, or %s", b.step, b.Items, len(l.items), notDeterministic)
	}
	if b.Stored < b.Items {
		return
	}
	stored := b.loadItems(w.tx)
	w.checkNotStopped()
	encodingVaries := false
	for i := range stored {
		given := l.encode(i)
		if bytes.Equal(stored[i], given) {
			continue
		}
		if !l.sameValue(stored[i], given) {
			w.misfit("items[%d] of %v differs in a replay: a release has changed the items, or %s", i, b.step, notDeterministic)
		}
		encodingVaries = true
	}
	if encodingVaries && b.IDsByValue {
		w.notice(doubtfulRun, "item IDs", "encodes the items of %v differently in a replay, so they would get another run.ID after a restore. "+
			"Use a codec that writes maps in a fixed order, such as JSON, and tag new fields omitzero", b.step)
	}
}

// sameValue allows for a codec that writes a map in any order, and for a new field that is zero.
func (l itemList[A]) sameValue(stored, given []byte) bool {
	x, _, errX := typed.Decode[A](l.codec, stored)
	y, _, errY := typed.Decode[A](l.codec, given)
	return errX == nil && errY == nil && reflect.DeepEqual(x, y)
}

func outcomesOf[R any](w *Run, b *batch, codec typed.Codec) []Outcome[R] {
	entries := b.loadEntries(w.tx)
	w.checkNotStopped()
	all := make([]Outcome[R], len(entries))
	for i, e := range entries {
		switch e.state {
		case itemSucceeded:
			all[i].Value = mustDecode[R](w, codec, e.value, b.step)
		case itemDropped:
			all[i].Err = ErrResultDropped
		case itemRefused, itemExhausted:
			all[i].Err = b.problemOf(e).MatchingText()
		default:
			all[i].Err = ErrCanceled
		}
	}
	return all
}

func inspectResults[R any](w *Run, b *batch, codec typed.Codec) {
	for _, e := range b.entriesFrom(w.tx, 0) {
		if e.state == itemSucceeded {
			inspect[R](w.tx, w.origin.Workflow, b.step, codec, e.value)
		}
	}
}

func (b *batch) problemOf(e entry) *typed.Problem {
	p := new(typed.Problem)
	if err := json.Unmarshal(e.value, p); err != nil {
		return typed.ProblemOf(unreadable(b.step.index))
	}
	return p
}

// BatchStatus is the progress of a step of [Each].
type BatchStatus struct {
	Items     int `json:"items"`
	Succeeded int `json:"succeeded"`
	Failed    int `json:"failed"` // items that have failed permanently
	Running   int `json:"running"`
	Retrying  int `json:"retrying"` // waiting for their next try

	LastError   string    `json:"last_error,omitempty"`  // of any try; its first 300 characters
	PausedUntil time.Time `json:"paused_until,omitzero"` // by a RetryAfter
}
