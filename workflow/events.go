package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file has the handlers of what can happen to a run, but for signals and cancels. Each is one turn.

// start begins a run, or joins the one that the key has. waiter is nil unless it is a child.
func (s *service) start(tx *ringcore.Tx, o origin, waiter *parent) error {
	d := s.workflows[o.Workflow]
	switch {
	case d == nil:
		return ringcore.Errorf(ringcore.CodeNotSupported, "there is no workflow %q here: its parent may be of another release", o.Workflow)
	case len(tx.Key()) == 0:
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeBadRequest, "a run needs a key, such as an order's number"))
	case !utf8.Valid(tx.Key()): // children and listings get it as JSON
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeBadRequest, "the key %q is not UTF-8, as that of a run must be: write it in hex", tx.Key()))
	case o.Caller != "" && s.belongsToSchedule(string(tx.Key())):
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeConflict, "the key %q is reserved for a schedule: choose another", tx.Key()))
	case len(o.Args) > maxValue:
		return refuseStart(tx, waiter, ringcore.Errorf(ringcore.CodeTooLarge, "the arguments of %s have %d bytes, over %d: store them elsewhere", d.name, len(o.Args), maxValue))
	}
	o.Seed = cmp.Or(o.Seed, newSeed(tx))
	var failedChild string
	if t := s.open(tx); t != nil {
		if !t.outdatedBy(o) {
			return t.join(o, waiter)
		}
		if risk := t.riskOfReplacing(o); risk != "" {
			return waiter.refuseRetry(tx, "was not started afresh. "+risk+": check it, retry or free it by its key, and then retry its parent afresh by its key")
		}
		replaced := t.load()
		failedChild = replaced.lastFailedChild()
		if o.Bulk {
			replaced.warnOfRefusedUndo()
			replaced.warnOfUnusedUndos()
		}
		tx.Cancel(forgetCommand(s.name).Name)
		tx.UnmarkRun()
		t.remove()
	}
	t := &turn{service: s, tx: tx, header: header{ID: newID(), Workflow: o.Workflow, State: Running, Started: tx.Now().UnixMicro()}}
	t.bytesWritten = len(o.Args)
	t.create(o)
	t.beginCourse(o.Seed)
	t.header.Course.FailedChild = failedChild
	if hasSignals(tx) {
		t.willHave(storedSignals)
		tx.Cancel(resumeCommand(s.name).Name) // see remindOfSignals
	}
	if waiter != nil {
		t.header.Parents = []parent{*waiter}
		t.header.Child = true
	}
	if d.overdue > 0 {
		t.setOverdueTimer(d.overdue)
	}
	return t.play(t.newRun(o, nil))
}

// join is start for a key that has a run.
func (t *turn) join(o origin, waiter *parent) error {
	first := t.loadOrigin()
	switch {
	case t.tx.Err() != nil:
		return t.tx.Err()
	case o.Afresh != 0 && t.header.isChild() && first.hasParentOf(o) && !t.service.sameRun(first, o):
		return waiter.refuseRetry(t.tx, "was not started afresh. It has gone on with other arguments than its parent gives it now: "+
			"undo its work by hand, free it, and retry its parent afresh by its key")
	case !t.service.sameRun(first, o):
		return refuseStart(t.tx, waiter, ringcore.Errorf(ringcore.CodeConflict, "the key %q has another run, and nothing was started: each run needs a key of its own", t.tx.Key()))
	case waiter == nil && t.header.Exhausted && !t.tx.Deferred():
		return t.conflict("has failed since a step ran out of tries, and nothing was started: an operator can retry it, or free its key")
	}
	if first.Seed != o.Seed {
		t.warnOfJoin(waiter)
	} else if waiter != nil {
		t.warnOfRestoredParent(first, waiter)
	}
	switch {
	case waiter == nil && (t.header.Child || t.header.RetriedAlone):
		t.header.Child = false
		t.header.RetriedAlone = false
		return t.save()
	case waiter == nil:
		return nil
	}
	t.returnToParent(first, o)
	return t.addParent(waiter)
}

// sameRun reports whether the start o means the run that has begun with first.
func (s *service) sameRun(first, o origin) bool {
	d := s.workflows[o.Workflow]
	return d != nil && first.Workflow == o.Workflow && first.visibleTo(o.Caller) && d.sameArgs(first.Args, o.Args)
}

// addParent has a step get the outcome of the run.
func (t *turn) addParent(waiter *parent) error {
	if t.header.State.ended() {
		run, _ := loadSummary(t.tx)
		if t.header.State != Completed { // the waiter is not among its FormerParents
			t.tellOfRisk(*waiter)
		}
		t.answerParent(waiter, run.ending)
		return t.tx.Err()
	}
	t.header.Parents = slices.DeleteFunc(t.header.Parents, waiter.replaces)
	if len(t.header.Parents) == maxParents {
		return refuseStart(t.tx, waiter, ringcore.Errorf(ringcore.CodeRefused, "%d steps wait for the run %q already", maxParents, t.tx.Key()))
	}
	t.header.Parents = append(t.header.Parents, *waiter)
	return t.save()
}

// warnOfJoin warns of a start by code that most likely wanted a new run.
func (t *turn) warnOfJoin(waiter *parent) {
	const advice = "give each run a key of its own, for example with the date. After a retry, check whether the earlier run's work was undone"
	ended := t.header.State.ended()
	switch {
	case waiter == nil:
		if ended && t.tx.Deferred() {
			t.notice(doubtfulRun, "joined", "has ended, and is still kept, so a message or a timer has not started it again: %s", advice)
		}
	case ended, slices.ContainsFunc(t.header.Parents, waiter.sameKey):
		t.notice(doubtfulRun, "joined", "under the key %.200q was not started again for the run %.200q of service %s, which gets the outcome of the earlier start: %s",
			t.tx.Key(), waiter.Key, waiter.Service, advice)
	}
}

// warnOfRestoredParent is for a start that a restore has brought back. The keys that this run has called may have gone
// back with the parent.
func (t *turn) warnOfRestoredParent(first origin, waiter *parent) {
	reachesOtherKey := func(s *step) bool { return s.kind == callStep || s.kind == childStep }
	restarted := first.Latest != nil // its earlier steps are unknown
	if restarted || slices.ContainsFunc(t.loadSteps(), reachesOtherKey) {
		t.notice(doubtfulRun, "restored", "has stayed as it was when a restore set back its parent, the run %.200q of service %s, and does not repeat its calls: "+
			"check whether the restore has taken their effects back", waiter.Key, waiter.Service)
	}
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
	Seed     string          `json:"seed,omitempty"`
	Afresh   int64           `json:"afresh,omitzero"` // as in the parent's origin
	Bulk     bool            `json:"bulk,omitzero"`   // likewise
	Retry    *retryOptions   `json:"retry,omitempty"` // the step has failed, and begins again
}

func (c *childStart) origin() origin {
	return origin{Workflow: c.Workflow, Args: c.Args, Caller: c.Caller, Seed: c.Seed, Parent: derive(c.Parent.Service, c.Parent.Key), Afresh: c.Afresh, Bulk: c.Bulk}
}

func (s *service) onChild(tx *ringcore.Tx, c childStart) (none, error) {
	if _, canceled, _ := earlyCancels.Get(tx, c.Parent.Tag); canceled {
		tx.Map(earlyCancelsMap).Delete([]byte(c.Parent.Tag))
		return none{}, tx.Err()
	}
	if c.Retry != nil {
		return none{}, s.retryChild(tx, &c)
	}
	return none{}, s.start(tx, c.origin(), &c.Parent)
}

// onAnswer stores the outcome of a step, also after the end of its run.
func (s *service) onAnswer(tx *ringcore.Tx, a typed.Answer[json.RawMessage]) (none, error) {
	t := s.open(tx)
	if t == nil {
		gone := turn{tx: tx, header: header{Workflow: s.name}}
		gone.warnOfDropped(a.Problem)
		return none{}, tx.Err()
	}
	if tag, ok := strings.CutSuffix(a.Tag, riskySuffix); ok {
		return none{}, t.noteRiskyChild(parseTag(tag))
	}
	at := parseTag(a.Tag)
	if tx.Retried() {
		t.warnIfOvertaken(at.run, at.index)
	}
	if t.header.State.ended() || at.run != t.header.ID {
		t.warnOfDropped(a.Problem)
	}
	if at.run != t.header.ID {
		return none{}, nil
	}
	answered := t.loadStep(at.index)
	if answered == nil || answered.done() || t.header.tag(answered) != a.Tag { // a restore has set the run back, or the other key
		return none{}, tx.Err()
	}
	if answered.kind == childStep && answered.progress == canceling && a.Problem == nil {
		t.header.Course.LateChildren = append(t.header.Course.LateChildren, at.index)
	}
	answered.settle(t, t.header.nextTime(tx), a.Value, a.Problem)
	tx.UseReserve()
	t.header.Gathering.count(answered)
	if !slices.Contains(t.header.Waiting, at.index) && !t.header.Gathering.postponed {
		t.warnIfUnnoticed(answered)
		return none{}, t.save()
	}
	t.bytesWritten += len(a.Value)
	return none{}, t.advanceSoon()
}

func (s *service) onResume(tx *ringcore.Tx, _ none) (none, error) {
	switch t := s.open(tx); {
	case t == nil:
		s.remindOfSignals(tx)
	case t.header.Closing:
		return none{}, t.closeSteps()
	case t.header.Gathering.postponed:
		tx.UseReserve() // like the answers that it stands for
		return none{}, t.advance()
	case !t.header.State.ended():
		return none{}, t.advance()
	}
	return none{}, tx.Err()
}

func (t *turn) setOverdueTimer(after time.Duration) {
	t.willHave(overdueTimer)
	setTimer(t.tx, overdueCommand(t.service.name), after)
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
	t.setOverdueTimer(overdueReminder)
	return none{}, t.save()
}
