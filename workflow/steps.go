package workflow

import (
	"bytes"
	"cmp"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Do is a step that runs a task (activity) of the workflow's service, with the task's own timeout and retries. The
// task must have no Then or Else. It runs at least once, so pass run.ID to the other system as an idempotency key.
// That ID is derived from the run and the step's position, so it stays the same if the step is repeated after a
// restore.
func Do[A, R any](w *Run, task typed.Task[A, R], args A) *Future[R] {
	s := w.take(target{kind: taskStep, name: task.Name}, argumentsOf(task.Codec, args), func(s *step) error {
		if !task.In(w.service.methods) {
			return w.service.unregistered("task")
		}
		tag := w.header.tag(s)
		idName := cmp.Or(s.idName, task.FirstName(w.service.methods))
		if idName != s.name {
			s.idName = idName
		}
		id := w.idOf(s, idName)
		return task.Named(tag).WithID(id).Ask(w.tx, args, answerTaker[R](w, task.Codec), tag)
	})
	return newFuture[R](w, s, answersOf(task.Codec))
}

// Call is a step that runs a command of any key, exactly once. An error means that the command has done nothing.
func Call[A, R any](w *Run, command typed.Command[A, R], key string, args A) *Future[R] {
	to := target{kind: callStep, name: command.Service + "/" + command.Name, bucket: command.Bucket, key: key}
	s := w.take(to, argumentsOf(command.Codec, args), func(s *step) error {
		if key == "" {
			w.settle(s, nil, errNoKey)
			return nil
		}
		if err := w.tx.CheckSend(command.Service); err != nil {
			return err
		}
		return command.Ask(w.tx, key, args, answerTaker[R](w, command.Codec), w.header.tag(s))
	})
	return newFuture[R](w, s, answersOf(command.Codec))
}

// answerTaker is the answerCommand for a method with a codec.
func answerTaker[R any](w *Run, codec typed.Codec) typed.Taker[typed.Answer[R]] {
	taker := answerCommand[R](w.service.name)
	if codec == nil || w.header.Course.Format >= format2 { // release 4 reads no value in another codec
		taker.Codec = answersOf(codec)
	}
	return taker
}

var jsonAnswers = typed.AnswerCodec(nil)

// answersOf returns the codec that reads the outcomes of a method with a codec.
func answersOf(codec typed.Codec) typed.Codec {
	if codec == nil {
		return jsonAnswers
	}
	return typed.AnswerCodec(codec)
}

// Keys often come from a run's arguments. So a bad one fails its step, where a mistake in the code would hold the run.
var (
	errNoKey  = ringcore.Errorf(ringcore.CodeBadRequest, "the step has an empty key")
	errOwnKey = ringcore.Errorf(ringcore.CodeConflict, "a child needs another key than its parent")
)

// Child is a step that runs another workflow, of any service. If the key already has a run with the same arguments,
// the step waits for that run instead of starting one. If that run has already ended, the step returns its old
// outcome, and the cluster's status warns.
func Child[A, R any](w *Run, child Workflow[A, R], key string, args A) *Future[R] {
	s := w.take(target{kind: childStep, name: child.Service + "/" + child.Name, key: key}, argumentsOf(nil, args), func(s *step) error {
		switch {
		case child.Service == w.service.name && w.service.workflows[child.Name] == nil:
			return w.service.unregistered("workflow")
		case key == "":
			w.settle(s, nil, errNoKey)
		case key == w.Key() && child.Service == w.service.name:
			w.settle(s, nil, errOwnKey)
		default:
			if err := w.tx.CheckSend(child.Service); err != nil {
				return err
			}
			start := childStart{Workflow: child.Name, Args: childArguments(w, args), Caller: w.Caller(), Parent: w.asParent(s)}
			if w.tx.Capability(journalCapability) > 0 { // release 4 would warn of an unknown argument
				start.Seed = w.seedOfChild(s)
				start.Afresh = w.origin.Afresh
				start.Bulk = w.origin.Bulk
			}
			if s.retaken {
				start.Retry = &retryOptions{Afresh: w.header.Course.AgainAfresh, Bulk: w.header.Course.AgainBulk}
			}
			return childCommand(child.Service).Send(w.tx, key, start)
		}
		return nil
	})
	return newFuture[R](w, s, nil)
}

// After is a step that ends when d has passed.
func (w *Run) After(d time.Duration) *Future[struct{}] {
	s := w.take(target{kind: timerStep}, argumentsOf(nil, d), func(s *step) error {
		due := w.tx.Now().Add(max(d, 0))
		if s.retaken {
			due = time.UnixMicro(s.due)
		}
		s.due = due.UnixMicro()
		tag := w.header.tag(s)
		return answerCommand[none](w.service.name).At(w.tx, tag, due, typed.Answer[none]{Tag: tag})
	})
	if s != nil && w.header.Retries > 0 {
		s.shortened = timeOf(s.due).Sub(timeOf(s.began)) < d/2
	}
	return newFuture[none](w, s, nil)
}

// Local is a step that calls fn at once, and records its outcome in the journal. Replays return that outcome
// without calling fn. So fn need not be deterministic, but must communicate only through its result. It must be
// quick and free of side effects, because it is called again if the outcome is not committed.
func Local[R any](w *Run, name string, fn func() (R, error)) (R, error) {
	s := w.take(target{kind: localStep, name: name}, nil, func(s *step) error {
		w.inLocal = true
		value, err := fn()
		w.inLocal = false
		w.checkNotStopped()
		if err != nil {
			w.settle(s, nil, err)
			return nil
		}
		encoded := storable(w, value, nil)
		w.spend(encoded, s)
		w.settle(s, encoded, nil)
		return nil
	})
	if s == nil {
		var zero R
		return zero, errOtherGoroutine
	}
	return resultOf[R](w, s, nil)
}

// Update is a [Local] step that reads and changes the state of the run's key, as typed.Update does. The service's
// queries can read that state, and it remains after the finished run has been deleted.
func Update[S, R any](w *Run, name string, fn func(state *S) (R, error)) (R, error) {
	var failure error
	var valueSize int
	update := typed.Update(func(_ *ringcore.Tx, state *S, _ none) (value R, _ error) {
		value, failure = fn(state)
		if failure != nil {
			return value, failure
		}
		// Whatever can hold the run comes before the state is stored, since holding does not undo that.
		w.checkNotStopped()
		encoded := storable(w, value, nil)
		w.checkSize(encoded, name)
		valueSize = len(encoded)
		return value, nil
	})
	value, err := Local(w, name, func() (R, error) {
		before, existed := w.tx.Get(w.tx.Key())
		value, err := update(w.tx, none{})
		if err != nil && failure == nil {
			w.misfit("local step %d (%s) cannot use the key's state: %v", w.taken, name, err)
		}
		w.spendState(before, existed, valueSize)
		if w.checking != nil {
			w.noteEffect(before, effectOf(fn))
		}
		return value, err
	})
	if w.checking != nil && err != errOtherGoroutine {
		w.compareEffect(effectOf(fn))
	}
	return value, err
}

// spendState counts the state that an Update has just written. If the turn has no room for it, the write is taken back.
func (w *Run) spendState(before []byte, existed bool, valueSize int) {
	key := w.tx.Key()
	after, _ := w.tx.Get(key)
	if bytes.Equal(before, after) {
		return
	}
	size := len(after) + valueSize
	if w.bytesWritten+size <= maxTurn || !w.tx.Deferred() {
		w.bytesWritten += len(after)
		return
	}
	if existed {
		w.tx.Put(key, before)
	} else {
		w.tx.Delete(key)
	}
	if w.bytesWritten > 0 {
		w.interrupt(yields)
	}
	w.misfit("local step %d would write %d bytes with the key's state, and a turn may write %d: keep the data under several keys", w.taken, size, maxTurn)
}
