package workflow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file runs the tasks of a batch. Its turns do not call the function, and their cost does not depend on the
// number of items. Each try is started on its own, so that retries keep to the pace too.

const (
	// A batch's timer is due at most once in pumpInterval. It then starts the tries of up to paceCredit together, and
	// the node spaces them out.
	pumpInterval = 20 * time.Millisecond
	paceCredit   = 100 * time.Millisecond

	maxRetryAfter = 24 * time.Hour // as in typed.RetryAfter
	newAfterPause = 100            // see orderAfterPause

	failingPatience = time.Minute
	busyPatience    = time.Hour       // replaces it for a RetryAfter
	failingReminder = 5 * time.Minute // the default of Retry.MaxPause

	// costOfSkip counts against a turn for each item that a retry passes over.
	costOfSkip = 64
	// smallResult is the size up to which a result or an error's text is kept even without room.
	smallResult = 64
	maxItemText = 1000

	noTime = math.MaxInt64
)

func triedCommand(service string) typed.Command[typed.Tried, none] {
	return internal[typed.Tried](service, "workflow.tried")
}

// pumpCommand is the timer of a batch. Its name and its argument are the tag of the step.
func pumpCommand(service string) typed.Command[string, none] {
	return internal[string](service, "workflow.pump")
}

func (t *turn) itemTag(b *batch, item int) string {
	return t.header.tag(b.step) + "/" + strconv.Itoa(item)
}

// batchTurn applies an event to the batch of a tag, if that is still open, and moves it on.
func (s *service) batchTurn(tx *ringcore.Tx, tag string, event func(*turn, *batch)) error {
	t := s.open(tx)
	if t == nil {
		return tx.Err()
	}
	each := t.loadStep(parseTag(tag).index)
	if each == nil || each.done() || t.header.tag(each) != tag {
		return tx.Err()
	}
	b := each.loadBatch(tx)
	event(t, b)
	if each.progress == canceling || b.unfinished() == 0 { // further items get no priority over other runs
		tx.UseReserve()
	}
	t.pump(b)
	switch {
	case !each.done():
		return tx.Err()
	case slices.Contains(t.header.Waiting, each.index):
		return t.advance()
	}
	return t.save()
}

func (s *service) onPump(tx *ringcore.Tx, tag string) (none, error) {
	return none{}, s.batchTurn(tx, tag, func(_ *turn, b *batch) { b.Pass.Timer = 0 })
}

func (s *service) onTried(tx *ringcore.Tx, tried typed.Tried) (none, error) {
	tag, digits, _ := strings.Cut(tried.Tag, "/")
	item, err := strconv.Atoi(digits)
	if err != nil {
		return none{}, typed.Permanent(err)
	}
	return none{}, s.batchTurn(tx, tag, func(t *turn, b *batch) {
		if b.loadEntry(tx, item).state != itemRunning {
			return
		}
		b.Pass.Running--
		e := t.takeOutcome(b, item, &tried)
		b.storeEntry(tx, item, e)
		b.ResultBytes += len(e.value)
		t.bytesWritten += len(e.value)
	})
}

// takeOutcome counts the outcome of a try, and returns the new entry of its item.
func (t *turn) takeOutcome(b *batch, item int, tried *typed.Tried) entry {
	if tried.Problem == nil {
		return t.takeResult(b, tried.Value)
	}
	now := t.tx.Now()
	next, pause := tried.Next(t.service.methods, now)
	undecided := next != nil || errors.Is(tried.Problem, ErrCanceled)
	if b.step.progress == canceling && undecided {
		return entry{state: itemPending}
	}
	p := &b.Pass
	if tried.RetryAfter != nil && p.PausedUntil <= now.UnixMicro() {
		p.orderAfterPause(tried.Try.First)
	}
	if !tried.Crowded {
		t.noteFailure(b, tried)
	}
	if tried.RetryAfter != nil {
		wish := min(*tried.RetryAfter, maxRetryAfter)
		if wish <= 0 {
			wish = pause
		}
		p.PausedUntil = max(p.PausedUntil, now.Add(wish).UnixMicro())
	}
	if next == nil {
		return b.takeFailure(*tried.Problem)
	}
	due := now.Add(pause).UnixMicro()
	t.tx.Map(valuesMap).Put(b.key(waitingSection, due, int64(item)), mustEncode(next))
	if p.Waiting == 0 || due < p.FirstDue {
		p.FirstDue = due
	}
	p.Waiting++
	return entry{state: itemPending}
}

// orderAfterPause is called when an item begins a pause, with the time of its first try. Due retries go first after it, unless
// they have made no progress since the last pause. Else an item that always asks for one would stop all others.
func (p *pass) orderAfterPause(firstTry time.Time) {
	p.NewFirst = 0
	retried := firstTry.UnixMicro() < p.PausedUntil
	stuck := p.FailingFrom != 0 && p.FailingFrom < p.PausedUntil
	if retried && stuck {
		p.NewFirst = newAfterPause
	}
}

// noteFailure warns of an outage. The node cannot, since it does not see the tries that wait in a batch.
func (t *turn) noteFailure(b *batch, tried *typed.Tried) {
	p := &b.Pass
	p.LastError = fmt.Sprintf("%.300s", tried.Problem.Error())
	patience := failingPatience
	switch {
	case tried.RetryAfter != nil:
		patience = busyPatience
	case isRefusal(tried.Problem):
		return
	}
	p.FailingFrom = cmp.Or(p.FailingFrom, t.tx.Now().UnixMicro())
	if d := t.tx.Now().Sub(timeOf(p.FailingFrom)); d >= patience {
		t.warn("batch_failing", failingReminder, fmt.Sprintf("has had only failures in %v for %v: %s", b.step, d.Round(time.Second), p.LastError))
	}
}

func isRefusal(p *typed.Problem) bool { return p.Declared && p.Status < 500 }

func (t *turn) takeResult(b *batch, value []byte) entry {
	b.Succeeded++
	b.Pass.FailingFrom = 0
	if len(value) > max(b.Room-b.ResultBytes, smallResult) {
		t.notice(doubtfulRun, "results", "has dropped results of %v, since its batches have returned %d MiB: store them elsewhere, and return their names", b.step, MaxBatchBytes>>20)
		return entry{state: itemDropped}
	}
	return entry{state: itemSucceeded, value: value}
}

func (b *batch) takeFailure(p typed.Problem) entry {
	b.Failed++
	length := maxItemText
	if b.ResultBytes > b.Room/2 { // an outage must leave room for the results after it
		length = smallResult
	}
	p.Detail = fmt.Sprintf("%.*s", length, p.Detail)
	if isRefusal(&p) {
		return entry{state: itemRefused, value: mustEncode(p)}
	}
	return entry{state: itemExhausted, value: mustEncode(p)}
}

// pump starts or cancels what it can, and stores the batch. If nothing is left to do, the step gets its outcome.
func (t *turn) pump(b *batch) {
	var again int64
	if b.step.progress == canceling {
		again = t.cancelTries(b)
	} else {
		again = t.startTries(b)
	}
	switch p := &b.Pass; {
	case again == noTime && p.Running == 0:
		t.tx.Cancel(t.header.tag(b.step))
		t.endBatch(b)
	case again == noTime: // the next outcome moves it on
	case p.Timer == 0, again < p.Timer:
		p.Timer = again
		t.setPumpTimer(b.step, timeOf(again))
	}
	b.store(t.tx)
}

func (t *turn) setPumpTimer(s *step, at time.Time) {
	tag := t.header.tag(s)
	t.tx.Fail(pumpCommand(t.service.name).At(t.tx, tag, at, tag))
}

// startTries returns when it can start more; noTime if it has none left, or must wait for an outcome.
func (t *turn) startTries(b *batch) (again int64) {
	p := &b.Pass
	now := t.tx.Now().UnixMicro()
	for p.Running < b.AtOnce && t.tx.Err() == nil {
		ready := max(p.NextStart, p.PausedUntil)
		if p.Next == b.Items {
			ready = max(ready, p.FirstDue)
		}
		switch {
		case p.Next == b.Items && p.Waiting == 0:
			return noTime
		case ready > now:
			return max(ready, now+pumpInterval.Microseconds())
		case t.full():
			return now
		case p.NewFirst > 0 && p.Next < b.Items:
			p.NewFirst--
			t.startNext(b, now)
		case p.Waiting > 0 && p.FirstDue <= now:
			t.startWaiting(b, now)
		default:
			t.startNext(b, now)
		}
	}
	return noTime
}

// startWaiting starts the first try that waits, or notes when that is due.
func (t *turn) startWaiting(b *batch, now int64) {
	p := &b.Pass
	var try typed.Try
	item := int64(-1)
	for key, stored := range t.tx.Map(valuesMap).Ascend(b.key(waitingSection, p.FirstDue), b.key(waitingSection+1)) {
		p.FirstDue = numberAt(key, 0)
		item = numberAt(key, 1)
		t.tx.Fail(json.Unmarshal(stored, &try))
		break
	}
	switch {
	case item < 0:
		t.tx.Fail(unreadable(b.step.index))
	case p.FirstDue <= now:
		t.tx.Map(valuesMap).Delete(b.key(waitingSection, p.FirstDue, item))
		p.Waiting--
		t.startTry(b, int(item), try, now)
	}
}

// startNext starts the next item, unless its outcome from an earlier pass stands.
func (t *turn) startNext(b *batch, now int64) {
	item := b.Pass.Next
	b.Pass.Next++
	if b.Pass.Repeats {
		switch e := b.loadEntry(t.tx, item); {
		case e.state == itemExhausted, e.state == itemRefused && b.OnlyRefused:
			b.Failed--
			b.ResultBytes -= len(e.value)
		case e.state != itemPending:
			t.bytesWritten += costOfSkip
			return
		}
	}
	t.startTry(b, item, typed.Try{Task: b.step.name, Attempt: 1, First: timeOf(now)}, now)
}

func (t *turn) startTry(b *batch, item int, try typed.Try, now int64) {
	if b.Gap > 0 {
		try.Group = t.header.tag(b.step)
		try.Gap = b.Gap
		earliest := now
		if b.Gap < paceCredit {
			earliest -= paceCredit.Microseconds()
		}
		b.Pass.NextStart = max(b.Pass.NextStart, earliest) + b.Gap.Microseconds()
	}
	args := b.loadItem(t.tx, item)
	if try.ID == "" { // the item's first try in this pass
		try.ID = b.itemID(t.tx, item, args)
		t.bytesWritten += b.step.cost(t.tx.Key())
	}
	t.tx.Fail(try.Ask(t.tx, args, triedCommand(t.service.name), t.itemTag(b, item)))
	b.storeEntry(t.tx, item, entry{state: itemRunning})
	b.Pass.Running++
	t.bytesWritten += len(args) + 2*b.step.cost(t.tx.Key())
}

// stopBatchIfCanceled is for a run that is held, and whose function therefore cannot see its cancel.
func (w *Run) stopBatchIfCanceled() {
	if !w.header.cancelPending() || w.header.Course.UndoFrom != nil {
		return
	}
	w.cancelSteps(w.steps, eachStep)
	w.cancelTriesNow(w.steps)
}

// cancelTriesNow does not leave the tries of a cancelled batch to its timer. They might start before that runs, and
// a run that was killed might be freed.
func (t *turn) cancelTriesNow(steps []*step) {
	for _, s := range steps {
		if s.kind == eachStep && s.progress == canceling {
			b := s.loadBatch(t.tx)
			t.cancelTries(b)
			b.store(t.tx)
		}
	}
}

// cancelTries returns the present time if it has left some to the next turn, and else noTime.
func (t *turn) cancelTries(b *batch) (again int64) {
	p := &b.Pass
	if p.Waiting > 0 {
		t.tx.Map(valuesMap).DeleteRange(b.key(waitingSection), b.key(waitingSection+1))
		p.Waiting = 0
	}
	for item, e := range b.entriesFrom(t.tx, p.Swept) {
		if e.state != itemRunning {
			continue
		}
		if t.full() {
			p.Swept = item
			return t.tx.Now().UnixMicro()
		}
		t.tx.Cancel(t.itemTag(b, item))
		t.bytesWritten += b.Largest + 2*b.step.cost(t.tx.Key()) // a cancel stores the task again
	}
	p.Swept = b.Items
	return noTime
}

// endBatch gives the step the outcome that tells a retry of the run whether to begin it again.
func (t *turn) endBatch(b *batch) {
	exhausted := b.firstFailure(t.tx, itemExhausted)
	b.OnlyRefused = exhausted == nil && b.unfinished() == 0
	var problem *typed.Problem
	switch {
	case b.unfinished() > 0:
		problem = typed.ProblemOf(ErrCanceled)
	case exhausted != nil:
		problem = exhausted
	default:
		problem = b.firstFailure(t.tx, itemRefused)
	}
	b.step.settle(t, t.header.nextTime(t.tx), nil, problem)
}

// firstFailure returns the error of the first item in a state; nil if there is none.
func (b *batch) firstFailure(tx *ringcore.Tx, state itemState) *typed.Problem {
	if b.Failed == 0 {
		return nil
	}
	for item, e := range b.entriesFrom(tx, 0) {
		if e.state == state {
			p := b.problemOf(e)
			p.Detail = fmt.Sprintf("items[%d]: %s", item, p.Error())
			return p
		}
	}
	return nil
}
