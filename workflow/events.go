package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file has the handlers of what can happen to a run, but for signals. Each is one turn.

// start begins a run, or joins the one that the key has. waiter is nil unless it is a child.
func (s *service) start(tx *ringcore.Tx, o origin, waiter *parent) error {
	d := s.workflows[o.Workflow]
	switch {
	case d == nil:
		return ringcore.Errorf(ringcore.CodeNotSupported, "there is no workflow %q here: its parent may be of another release", o.Workflow)
	case !utf8.Valid(tx.Key()): // children and listings get it as JSON
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeBadRequest, "the key %q is not UTF-8, as that of a run must be: write it in hex", tx.Key()))
	case len(o.Args) > maxValue:
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeTooLarge, "the arguments of %s have %d bytes, over %d: store them elsewhere", d.name, len(o.Args), maxValue))
	}
	if t := s.open(tx); t != nil {
		return t.join(d, o, waiter)
	}
	t := &turn{service: s, tx: tx, header: header{ID: newID(), Workflow: o.Workflow, State: Running, Started: tx.Now().UnixMicro()}}
	if waiter != nil {
		t.header.Parents = []parent{*waiter}
		t.header.Child = true
	}
	if d.overdue > 0 {
		setTimer(tx, overdueCommand(s.name), d.overdue)
	}
	if err := origins.Put(tx, originKey, o); err != nil {
		return err
	}
	return t.advanceFrom(o, nil)
}

// join is start for a key that has a run.
func (t *turn) join(d *definition, o origin, waiter *parent) error {
	first, _, err := origins.Get(t.tx, originKey)
	switch {
	case err != nil:
		return err
	case first.Workflow != o.Workflow || !first.visibleTo(o.Caller) || !d.sameArgs(first.Args, o.Args):
		return refuseStart(t.tx, waiter, ringcore.Errorf(ringcore.CodeConflict, "the key %q has another run, and nothing was started: each run needs a key of its own", t.tx.Key()))
	case waiter == nil && t.header.Child:
		t.header.Child = false
		return t.save()
	case waiter == nil:
		return nil
	case t.header.State.ended():
		ended, _, _ := outcomes.Get(t.tx, outcomeKey)
		waiter.answer(t.tx, ended.Value, ended.Problem)
		return t.tx.Err()
	}
	t.header.Parents = slices.DeleteFunc(t.header.Parents, waiter.replaces)
	if len(t.header.Parents) == maxParents {
		return refuseStart(t.tx, waiter, ringcore.Errorf(ringcore.CodeRefused, "%d steps wait for the run %q already", maxParents, t.tx.Key()))
	}
	t.header.Parents = append(t.header.Parents, *waiter)
	return t.save()
}

// refuseStart tells the caller, or the step that waits.
func refuseStart(tx *ringcore.Tx, waiter *parent, why error) error {
	if waiter == nil {
		return typed.Permanent(why)
	}
	waiter.answer(tx, nil, typed.ProblemOf(why))
	return tx.Err()
}

func (p *parent) answer(tx *ringcore.Tx, value json.RawMessage, problem *typed.Problem) {
	answer := typed.Answer[json.RawMessage]{Tag: p.Tag, Value: value, Problem: problem}
	tx.Fail(answerCommand[json.RawMessage](p.Service).Send(tx, p.Key, answer))
}

// childStart is a parent's message to its child's key.
type childStart struct {
	Workflow string          `json:"workflow"`
	Args     json.RawMessage `json:"args"`
	Caller   string          `json:"caller,omitempty"` // the parent's, so that a child joins no run of another end user
	Parent   parent          `json:"parent"`
}

func (s *service) onChild(tx *ringcore.Tx, c childStart) (none, error) {
	if _, canceled, _ := earlyCancels.Get(tx, c.Parent.Tag); canceled {
		tx.Map(earlyCancelsMap).Delete([]byte(c.Parent.Tag))
		return none{}, tx.Err()
	}
	return none{}, s.start(tx, origin{Workflow: c.Workflow, Args: c.Args, Caller: c.Caller}, &c.Parent)
}

// onCancelChild cancels a run for a step that waits for it. If others wait too, or a caller has started it,
// only that step ends.
func (s *service) onCancelChild(tx *ringcore.Tx, p parent) (none, error) {
	t := s.open(tx)
	if t == nil { // the start was dropped, is parked, or waits for a release with its workflow
		p.answer(tx, nil, typed.ProblemOf(ErrCanceled))
		return none{}, earlyCancels.Put(tx, p.Tag, none{})
	}
	if !slices.Contains(t.header.Parents, p) { // the step has had its answer
		return none{}, tx.Err()
	}
	if t.header.Child && len(t.header.Parents) == 1 {
		t.header.Canceled = cmp.Or(t.header.Canceled, t.header.nextTime(tx))
		return none{}, t.advance()
	}
	t.header.Parents = slices.DeleteFunc(t.header.Parents, func(other parent) bool { return other == p })
	p.answer(tx, nil, typed.ProblemOf(ErrCanceled))
	return none{}, t.save()
}

// onAnswer stores the outcome of a step. It drops one that comes after the end of its run.
func (s *service) onAnswer(tx *ringcore.Tx, a typed.Answer[json.RawMessage]) (none, error) {
	t := s.openRunning(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	index, ours := t.header.indexOf(a.Tag)
	if !ours {
		return none{}, nil
	}
	answered := loadStep(tx, index)
	if answered == nil || answered.done() { // a restore has set the run back, or the other key
		return none{}, tx.Err()
	}
	answered.settle(tx, t.header.nextTime(tx), a.Value, a.Problem)
	if !slices.Contains(t.header.Waiting, index) {
		return none{}, t.save()
	}
	if len(a.Value) > bytesPerTurn {
		setTimer(tx, resumeCommand(s.name), 0)
		return none{}, t.save()
	}
	return none{}, t.advance()
}

func (s *service) onResume(tx *ringcore.Tx, _ none) (none, error) {
	t := s.openRunning(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	return none{}, t.advance()
}

func (s *service) onCancel(tx *ringcore.Tx, _ none) (none, error) {
	t := s.open(tx)
	switch {
	case t == nil:
		return none{}, noRun(tx)
	case t.header.State.ended(), t.header.State == Undoing, t.header.Canceled != 0:
		return none{}, nil
	}
	t.header.Canceled = t.header.nextTime(tx)
	return none{}, t.advance()
}

func (s *service) onKill(tx *ringcore.Tx, _ none) (none, error) {
	t := s.open(tx)
	switch {
	case t == nil && hasSignals(tx):
		clearMaps(tx, signalsMap)
		return none{}, tx.Err()
	case t == nil:
		return none{}, noRun(tx)
	case t.header.State.ended():
		return none{}, nil
	}
	for _, begun := range loadSteps(tx) {
		t.cancelStep(begun)
	}
	t.end(Killed, nil, ErrKilled)
	return none{}, t.save()
}

// overdueReminder is how often an overdue run renews its warning.
const overdueReminder = 5 * time.Minute

func (s *service) onOverdue(tx *ringcore.Tx, _ none) (none, error) {
	t := s.openRunning(tx)
	if t == nil {
		return none{}, tx.Err()
	}
	age := tx.Now().Sub(time.UnixMicro(t.header.Started)).Round(time.Second)
	t.warn("run_overdue", overdueReminder, fmt.Sprintf("has not ended after %v", age))
	t.header.Overdue = true
	setTimer(tx, overdueCommand(s.name), overdueReminder)
	return none{}, t.save()
}

// onForget frees the key of a run that has been kept for long enough.
func onForget(tx *ringcore.Tx, _ none) (none, error) {
	h, _, _ := headers.Get(tx, headerKey)
	if h.State.ended() { // else a restore has set the run back
		clearMaps(tx, runMap, headerMap, stepsMap, valuesMap, signalsMap)
	}
	return none{}, tx.Err()
}
