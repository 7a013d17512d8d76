package workflow

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Do is a step that runs a task of the workflow's service, with the task's own timeout and retries. The task has no
// Then and no Else. It runs at least once: give run.ID to the other system as an idempotency key.
func Do[A, R any](w *Run, task typed.Task[A, R], args A) *Future[R] {
	s := w.take(step{kind: taskStep, name: task.Name}, args, func(s *step) error {
		if !task.In(w.service.methods) {
			return w.service.unregistered("task")
		}
		tag := w.header.tag(s.index)
		return task.Named(tag).Ask(w.tx, args, answerCommand[R](w.service.name), tag)
	})
	return &Future[R]{w, s}
}

// Call is a step that runs a command of any key, exactly once. An error means that the command has done nothing.
func Call[A, R any](w *Run, command typed.Command[A, R], key string, args A) *Future[R] {
	s := w.take(step{kind: callStep, name: command.Service + "/" + command.Name, key: key}, args, func(s *step) error {
		if key == "" {
			w.settle(s, nil, errNoKey)
			return nil
		}
		return command.Ask(w.tx, key, args, answerCommand[R](w.service.name), w.header.tag(s.index))
	})
	return &Future[R]{w, s}
}

// Keys often come from a run's arguments. So a bad one fails its step, where a mistake in the code would hold the run.
var (
	errNoKey  = ringcore.Errorf(ringcore.CodeBadRequest, "the step has an empty key")
	errOwnKey = ringcore.Errorf(ringcore.CodeConflict, "a child needs another key than its parent")
)

// Child is a step that runs another workflow, of any service. Like Start, it joins a run that the key has with the
// same arguments.
func Child[A, R any](w *Run, child Workflow[A, R], key string, args A) *Future[R] {
	s := w.take(step{kind: childStep, name: child.Service + "/" + child.Name, key: key}, args, func(s *step) error {
		switch {
		case child.Service == w.service.name && w.service.workflows[child.Name] == nil:
			return w.service.unregistered("workflow")
		case key == "":
			w.settle(s, nil, errNoKey)
		case key == w.Key() && child.Service == w.service.name:
			w.settle(s, nil, errOwnKey)
		default:
			return childCommand(child.Service).Send(w.tx, key, childStart{Workflow: child.Name, Args: mustEncode(args), Caller: w.Caller(), Parent: w.asParent(s)})
		}
		return nil
	})
	return &Future[R]{w, s}
}

// After is a step that ends when d has passed.
func (w *Run) After(d time.Duration) *Future[struct{}] {
	s := w.take(step{kind: timerStep}, d, func(s *step) error {
		due := w.tx.Now().Add(d)
		s.due = due.UnixMicro()
		tag := w.header.tag(s.index)
		return answerCommand[none](w.service.name).At(w.tx, tag, due, typed.Answer[none]{Tag: tag})
	})
	return &Future[none]{w, s}
}

// Local is a step that calls fn now, and commits its outcome with this turn. Later turns get that outcome without
// calling it, so fn need not be deterministic, and must pass on what it finds only as its result. It must be quick, and
// change nothing outside: if the turn does not commit, it is called again.
func Local[R any](w *Run, name string, fn func() (R, error)) (R, error) {
	s := w.take(step{kind: localStep, name: name}, nil, func(s *step) error {
		w.inLocal = true
		value, err := fn()
		w.inLocal = false
		w.enter()
		encoded := mustEncode(value)
		w.spend(encoded, s)
		w.settle(s, encoded, err)
		return nil
	})
	return resultOf[R](w, s)
}

// Update is a Local step that reads and changes the state of the run's key, as typed.Update does. Queries of the
// service see that state, and it stays when the run is no longer kept.
func Update[S, R any](w *Run, name string, fn func(state *S) (R, error)) (R, error) {
	var failure error
	update := typed.Update(func(_ *ringcore.Tx, state *S, _ none) (value R, _ error) {
		value, failure = fn(state)
		w.checkSize(mustEncode(value), name) // before the state is stored, since holding the run does not undo that
		return value, failure
	})
	return Local(w, name, func() (R, error) {
		value, err := update(w.tx, none{})
		if err != nil && failure == nil {
			w.misfit("local step %d (%s) cannot use the key's state: %v", w.taken, name, err)
		}
		return value, err
	})
}
