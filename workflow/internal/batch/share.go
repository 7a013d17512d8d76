package batch

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file shares a batch's pace and places between first tries and retries.
//
// A due retry goes first, since it may run out of time. But one that fails owes the new items what it has taken from them:
// one start, and the time for which it has held a place. So bad items get about half of each at most, whether they fail
// at once or hang.

// newAfterPause is how many new items go first; see orderAfterPause.
const newAfterPause = 100

// owesNewItems reports whether the next start must go to a new item, even if a retry is due.
func owesNewItems(b *record.Batch) bool {
	owes := b.Pass.NewFirst > 0 || b.Pass.NewFor > 0
	return owes && b.Pass.Next < b.Items
}

// runningEntry returns the entry of an item whose try starts now.
func runningEntry(try *waitingTry, now int64) record.Entry {
	e := record.Entry{State: record.ItemRunning}
	mayReturn := try.GroupID != 0 || try.Gap > 0 // without having run: see typed.Tried.Crowded
	if try.Attempt > 1 || mayReturn {
		e.Value = binary.BigEndian.AppendUint64(nil, uint64(now))
	}
	if mayReturn {
		e.Value = binary.BigEndian.AppendUint64(e.Value, uint64(try.GroupID))
	}
	if mayReturn && try.Untried {
		e.Value = append(e.Value, 1)
	}
	return e
}

// runningTry is what runningEntry has stored. A field that it has left out is zero.
type runningTry struct {
	started, groupID int64
	untried          bool // it is its item's first
}

func parseRunning(e record.Entry) runningTry {
	var fields [17]byte
	copy(fields[:], e.Value)
	return runningTry{started: int64(binary.BigEndian.Uint64(fields[:])), groupID: int64(binary.BigEndian.Uint64(fields[8:])), untried: fields[16] != 0}
}

// chargeTry accounts for a try that has ended.
func chargeTry(b *record.Batch, running runningTry, tried *typed.Tried, now time.Time) {
	p := &b.Pass
	switch {
	case tried.Crowded, tried.RetryAfter != nil, p.Next == b.Items:
	case tried.Try.Attempt <= 1:
		paced := b.Gap * time.Duration(b.AtOnce) // no place could start another try during its gap
		p.NewFor = max(p.NewFor-max(now.Sub(tried.Try.First), paced), 0)
	case tried.Problem != nil:
		p.NewFirst++
		if running.started != 0 { // else release 6 has started it
			p.NewFor += now.Sub(record.TimeOf(running.started))
		}
	}
}

// orderAfterPause is called when an item begins a pause, with the time of its first try. Due retries go first after it, unless
// they have made no progress since the last pause. Else an item that always asks for one would stop all others.
func orderAfterPause(p *record.Pass, firstTry time.Time) {
	p.NewFirst = 0
	retried := firstTry.UnixMicro() < p.PausedUntil
	stuck := p.FailingFrom != 0 && p.FailingFrom < p.PausedUntil
	if retried && stuck {
		p.NewFirst = newAfterPause
	}
}
