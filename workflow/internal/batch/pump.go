package batch

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Pump starts the tries of a run's batches, and stores their outcomes. A batch is one call of workflow.Each.
//
// A batch may have 200,000 items. With a step for each, every outcome would replay the function over all earlier ones.
// If all items were started as ordinary tasks, they would fill the partition's queue, and the node would retry them
// without regard to the batch's Pace. So a batch is one step, and the pump hands the node only a few tries at a time.
// The node does not repeat such a try: it reports the outcome, and the pump stores the next try with its due time.
//
// The pump keeps nothing in memory between turns (the commands of a run). These invariants hold for record.Batch after
// each:
//
//   - Pass.Running counts the items in the state ItemRunning, and no try starts while it has reached AtOnce. An outcome
//     for an item in any other state is ignored.
//   - Once its items are stored, an unfinished batch has a running try or a timer, so another turn will come.
//   - The step gets its outcome only when no try is running and none is left to start. So no compensation overtakes a
//     try.
type Pump struct {
	record.Run
	Methods typed.Methods // of the service; not needed to list or cancel tries
}

const (
	// A batch's timer is due at most once in pumpInterval. It then starts the tries of up to paceCredit together, and
	// the node spaces them out.
	pumpInterval = 20 * time.Millisecond
	paceCredit   = 100 * time.Millisecond

	maxRetryAfter = 24 * time.Hour // as in typed.RetryAfter

	// costOfSkip counts against a turn for each item that a retry passes over.
	costOfSkip = 64
	// smallResult is the size up to which a result or an error's text is kept even without room.
	smallResult = 64
	maxItemText = 1000

	noTime = math.MaxInt64
)

func (pump Pump) itemTag(b *record.Batch, item int) string {
	return pump.Header.Tag(b.Step) + "/" + strconv.Itoa(item)
}

// TakeOutcome stores the outcome of a try, unless its item is not running.
func (pump Pump) TakeOutcome(b *record.Batch, item int, tried *typed.Tried) {
	running := b.LoadEntry(pump.Tx, item)
	if running.State != record.ItemRunning {
		return
	}
	b.Pass.Running--
	try := parseRunning(running)
	groups{pump, b}.takeOutcome(try, tried)
	chargeTry(b, try, tried, pump.Tx.Now())
	pump.storeOutcome(b, item, tried, pump.entryAfter(b, item, try, tried))
}

func (pump Pump) storeOutcome(b *record.Batch, item int, tried *typed.Tried, e record.Entry) {
	pump.trackOutage(b, tried, e.State)
	b.StoreEntry(pump.Tx, item, e)
	b.ResultBytes += len(e.Value)
	pump.Store.BytesWritten += len(e.Value)
}

func (pump Pump) entryAfter(b *record.Batch, item int, running runningTry, tried *typed.Tried) record.Entry {
	if tried.Problem == nil {
		return pump.takeResult(b, tried.Value)
	}
	now := pump.Tx.Now()
	tried.Try.Options = b.Options
	next, pause := tried.Next(pump.Methods, now)
	undecided := next != nil || errors.Is(tried.Problem, typed.ErrCanceled)
	if b.Step.Progress == record.StepCanceling && undecided {
		return record.Entry{State: record.ItemPending}
	}
	p := &b.Pass
	pausesAll := tried.RetryAfter != nil && !pump.policy(b).Grouped
	switch {
	case tried.RetryAfter == nil:
	case !pausesAll: // the node pauses the item's group, whose retries must not use up the pace
		p.NewFirst++
	case p.PausedUntil <= now.UnixMicro():
		orderAfterPause(p, tried.Try.First)
	}
	if !tried.Crowded {
		pump.noteFailure(b, tried)
	}
	if pausesAll {
		wish := min(*tried.RetryAfter, maxRetryAfter)
		if wish <= 0 {
			wish = pause
		}
		p.PausedUntil = max(p.PausedUntil, now.Add(wish).UnixMicro())
	}
	if next == nil {
		return takeFailure(b, *tried.Problem)
	}
	waiting := &waitingTry{Try: *next, Error: fmt.Sprintf("%.300s", tried.Problem.Error())}
	if tried.Crowded { // it has not run
		waiting = &waitingTry{Try: *next, Untried: running.untried, GroupID: running.groupID}
	}
	pump.putWaiting(b, now.Add(pause).UnixMicro(), item, waiting)
	return record.Entry{State: record.ItemPending}
}

// policy returns that of the batch's task, with the batch's options.
func (pump Pump) policy(b *record.Batch) taskcall.Policy {
	return pump.Methods.PolicyWith(b.Step.Name, b.Options)
}

func (pump Pump) takeResult(b *record.Batch, value []byte) record.Entry {
	b.Succeeded++
	b.Pass.FailingFrom = 0
	if len(value) > max(b.Room-b.ResultBytes, smallResult) {
		pump.Store.Notice(record.DoubtfulRun, "results", "has dropped results of %v, since its batches have returned %d MiB: store them elsewhere, and return their names", b.Step, record.MaxBatchBytes>>20)
		return record.Entry{State: record.ItemDropped}
	}
	return record.Entry{State: record.ItemSucceeded, Value: value}
}

func takeFailure(b *record.Batch, p typed.Problem) record.Entry {
	b.Failed++
	length := maxItemText
	if b.ResultBytes > b.Room/2 { // an outage must leave room for the results after it
		length = smallResult
	}
	p.Detail = fmt.Sprintf("%.*s", length, p.Detail)
	if record.IsRefusal(&p) {
		return record.Entry{State: record.ItemRefused, Value: record.MustEncode(p)}
	}
	return record.Entry{State: record.ItemExhausted, Value: record.MustEncode(p)}
}

// Advance starts or cancels what it can, and stores the batch. If nothing is left to do, the step gets its outcome.
func (pump Pump) Advance(b *record.Batch) {
	p := &b.Pass
	groups{pump, b}.followRelease()
	var again int64
	switch {
	case b.Step.Progress == record.StepCanceling:
		again = pump.cancelTries(b)
	case p.Waking > wakeAfterRollback:
		again = pump.bringForward(b)
	default:
		pump.expireWaiting(b)
		again = pump.startTries(b)
	}
	if again == noTime && p.Running == 0 {
		pump.Tx.Cancel(pump.Header.Tag(b.Step))
		pump.endBatch(b)
	}
	switch again := min(again, pump.nextExpiry(b), pump.reportOutage(b)); {
	case again == noTime: // it has ended, or the next outcome moves it on
	case p.Timer == 0, again < p.Timer:
		p.Timer = again
		pump.SetPumpTimer(b.Step, record.TimeOf(again))
	}
	b.Store(pump.Tx)
}

// SetPumpTimer sets the timer that moves the batch of s on.
func (pump Pump) SetPumpTimer(s *record.Step, at time.Time) {
	tag := pump.Header.Tag(s)
	pump.Tx.Fail(event.Pump(pump.Service).At(pump.Tx, tag, at, tag))
}

// startTries returns when it can start more; noTime if it has none left, or must wait for an outcome.
func (pump Pump) startTries(b *record.Batch) (again int64) {
	p := &b.Pass
	now := pump.Tx.Now().UnixMicro()
	for p.Running < b.AtOnce && pump.Tx.Err() == nil {
		ready := max(p.NextStart, p.PausedUntil)
		if p.Next == b.Items {
			ready = max(ready, p.FirstDue)
		}
		switch {
		case p.Next == b.Items && p.Waiting == 0:
			return noTime
		case ready > now:
			return max(ready, now+pumpInterval.Microseconds())
		case pump.Store.Full():
			return now
		case owesNewItems(b):
			pump.startNext(b, now)
		case p.Waiting > 0 && p.FirstDue <= now:
			pump.startWaiting(b, now)
		default:
			pump.startNext(b, now)
		}
	}
	return noTime
}

// startWaiting starts the first try that waits, or notes when that is due.
func (pump Pump) startWaiting(b *record.Batch, now int64) {
	p := &b.Pass
	item := -1
	for key := range pump.Tx.Map(record.ValuesMap).Ascend(b.Key(record.WaitingSection, p.FirstDue), b.Key(record.WaitingSection+1)) {
		p.FirstDue = record.NumberAt(key, 0)
		item = int(record.NumberAt(key, 1))
		break
	}
	switch {
	case item < 0:
		pump.Tx.Fail(record.Unreadable(b.Step.Index))
	case p.FirstDue <= now:
		try, _ := pump.takeWaiting(b, p.FirstDue, item)
		pump.resume(b, item, try, now)
	}
}

// resume starts a try that has waited, unless its Within has ended, or its Retry.For has while it waited for its Limit. One
// that is late for another reason, such as an outage, may still take a free permit.
func (pump Pump) resume(b *record.Batch, item int, try *waitingTry, now int64) {
	if try.deadlineMicros() <= now {
		pump.expire(b, item, try)
		return
	}
	gs := groups{pump, b}
	if try.wasTurnedAway() && gs.deadline(try) <= now {
		pump.failWaiting(b, item, try, taskcall.OutOfTime(cmp.Or(try.Error, b.Pass.LastError)))
		return
	}
	gs.unqueue(item, try)
	pump.startTry(b, item, try, now)
}

// startNext starts the next item, unless its outcome from an earlier pass stands.
func (pump Pump) startNext(b *record.Batch, now int64) {
	item := b.Pass.Next
	b.Pass.Next++
	if b.Pass.Repeats {
		switch e := b.LoadEntry(pump.Tx, item); {
		case e.State == record.ItemExhausted, e.State == record.ItemRefused && b.OnlyRefused:
			b.Failed--
			b.ResultBytes -= len(e.Value)
		case e.State != record.ItemPending:
			pump.Store.BytesWritten += costOfSkip
			return
		}
	}
	b.Pass.NewFirst = max(b.Pass.NewFirst-1, 0)
	pump.startTry(b, item, &waitingTry{Try: typed.Try{Task: b.Step.Name, Attempt: 1}, Untried: true}, now)
}

// startTry hands a try to the node, unless it must wait for its group.
func (pump Pump) startTry(b *record.Batch, item int, try *waitingTry, now int64) {
	args := b.LoadItem(pump.Store, item)
	if try.ID == "" { // the item's first try in this pass
		try.ID = b.ItemID(pump.Tx, item, args)
		pump.Store.BytesWritten += b.Step.Cost(pump.Tx.Key())
	}
	if try.Untried {
		try.First = record.TimeOf(now)
	}
	admitted := groups{pump, b}.admit(item, try, args)
	if !admitted {
		return
	}
	try.Patience = groups{pump, b}.patienceOf(try)
	try.Queue = b.Queue
	try.Options = b.Options
	try.startWithin(b, now)
	if b.Gap > 0 {
		try.Group = pump.Header.Tag(b.Step)
		try.Gap = b.Gap
		earliest := now
		if b.Gap < paceCredit {
			earliest -= paceCredit.Microseconds()
		}
		b.Pass.NextStart = max(b.Pass.NextStart, earliest) + b.Gap.Microseconds()
	}
	pump.Tx.Fail(try.Ask(pump.Tx, args, event.Tried(pump.Service), pump.itemTag(b, item)))
	b.StoreEntry(pump.Tx, item, runningEntry(try, now))
	b.Pass.Running++
	pump.Store.BytesWritten += len(args) + 2*b.Step.Cost(pump.Tx.Key())
}

// CancelTriesNow does not leave the tries of a cancelled batch to its timer. They might start before that runs, and
// a run that was killed might be freed.
func (pump Pump) CancelTriesNow(steps []*record.Step) {
	for _, s := range steps {
		if s.Kind == record.EachStep && s.Progress == record.StepCanceling {
			b := s.LoadBatch(pump.Tx)
			pump.cancelTries(b)
			b.Store(pump.Tx)
		}
	}
}

// Abandon ends the batch of a run that is about to be deleted. It returns the names of the tries that may still need a
// cancel.
func (pump Pump) Abandon(b *record.Batch) (tries []string) {
	pump.endOutage(b)
	for item, e := range b.EntriesFrom(pump.Tx, b.Pass.Swept) {
		if e.State == record.ItemRunning {
			tries = append(tries, pump.itemTag(b, item))
		}
	}
	return tries
}

// cancelTries returns the present time if it has left some to the next turn, and else noTime.
func (pump Pump) cancelTries(b *record.Batch) (again int64) {
	p := &b.Pass
	pump.endOutage(b)
	if p.Waiting > 0 {
		pump.Tx.Map(record.ValuesMap).DeleteRange(b.Key(record.WaitingSection), b.Key(record.WaitingSection+1))
		p.Waiting = 0
		p.Untried = 0
	}
	pump.forgetDeadlines(b)
	for item, e := range b.EntriesFrom(pump.Tx, p.Swept) {
		if e.State != record.ItemRunning {
			continue
		}
		if pump.Store.Full() {
			p.Swept = item
			return pump.Tx.Now().UnixMicro()
		}
		pump.Tx.Cancel(pump.itemTag(b, item))
		pump.Store.BytesWritten += b.Largest + 2*b.Step.Cost(pump.Tx.Key()) // a cancel stores the task again
	}
	p.Swept = b.Items
	return noTime
}

// endBatch gives the step the outcome that tells a retry of the run whether to begin it again.
func (pump Pump) endBatch(b *record.Batch) {
	pump.endOutage(b)
	exhausted := b.FirstFailure(pump.Tx, record.ItemExhausted)
	b.OnlyRefused = exhausted == nil && b.Unfinished() == 0
	var problem *typed.Problem
	switch {
	case b.Unfinished() > 0:
		problem = typed.ProblemOf(typed.ErrCanceled)
	case exhausted != nil:
		problem = exhausted
	default:
		problem = b.FirstFailure(pump.Tx, record.ItemRefused)
	}
	pump.Store.SettleAt(b.Step, pump.Header.NextTime(pump.Tx), nil, problem)
}
