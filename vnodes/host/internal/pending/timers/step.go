package timers

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// maxCancelled is how many tombstones of calls in the future a step reads. Without a limit, each step would read all
// calls that were cancelled before the next one that is due.
const maxCancelled = calls.PerStep

// Step is the part of a leader's step that runs the due calls of hidden.Queue: timers, retries and results.
//
// A timer must take effect exactly once, through any crash. Running it and deleting it in separate commands would
// repeat or lose it. So its deletion and its handler's writes are one log entry.
//
// Each deletion leaves a tombstone at the front of the queue, so reading from the front would get slower with each
// timer that has run. A step therefore resumes at a cursor. The invariant is that the cursor never passes a call that
// has not run, also when the step stops early to let callers' commands in. Set never stores a timer in the past, so a
// new timer does not send the cursor back among old tombstones.
type Step struct {
	// FromID refines the queue's cursor: no call of that time has a lower ID. Many timers may be due at once, and each
	// step would otherwise read the tombstones of all that have run. RunDue moves it on.
	FromID uint64
}

// position is a place in the queue.
type position struct{ time, id uint64 }

// RunDue passes the calls whose time has come to run, for one turn of r, and moves the queue's cursor on.
func (s *Step) RunDue(store calls.Store, r calls.Runner, cursors calls.Cursors, run func(*calls.Call) error) error {
	from, listed := cursors[hidden.Queue]
	if !listed || from > hidden.Time(store.Tx.Now()) {
		return nil
	}
	found, stop, err := first(store, position{from, s.FromID})
	if err != nil {
		return err
	}
	over := calls.Turn(r)
	for i := range found {
		s.moveTo(cursors, position{found[i].Time, found[i].ID})
		if over() || !store.Tx.Passed(time.UnixMicro(int64(found[i].Time))) {
			return nil
		}
		// The deletion and the call's writes are one log entry, so the call takes effect exactly once.
		c, there, err := store.Take(found[i].RecordKey())
		if there { // an earlier call of this step may have cancelled it
			err = run(&c)
		}
		if err != nil {
			return err
		}
	}
	if stop == (position{}) {
		delete(cursors, hidden.Queue)
	} else {
		s.moveTo(cursors, stop)
	}
	return nil
}

func (s *Step) moveTo(cursors calls.Cursors, p position) {
	cursors[hidden.Queue] = p.time
	s.FromID = p.id
}

// first reads the queue up to and including the first call that is not due, within the limits of a step. stop is the last
// record that it has read, or zero if it has reached the end of the queue.
func first(store calls.Store, from position) (found []calls.Call, stop position, err error) {
	now := hidden.Time(store.Tx.Now())
	var size, cancelled int
	failed := store.ScanLane(hidden.Queue, from.time, from.id, func(key []byte, r vnodes.Record) bool {
		if r.Deleted() {
			due := hidden.CallTime(key)
			if due > now {
				cancelled++
			}
			if cancelled < maxCancelled {
				return true
			}
			stop = position{due, hidden.CallID(key)}
			return false
		}
		var c calls.Call
		c, err = calls.ParseCopy(key, r.Value)
		if err != nil {
			return false
		}
		found = append(found, c)
		size += len(c.Body)
		full := len(found) > calls.PerStep || size >= calls.MaxBody && len(found) > 1
		if full || c.Time > now {
			stop = position{c.Time, c.ID}
			return false
		}
		return true
	})
	return found, stop, cmp.Or(failed, err)
}
