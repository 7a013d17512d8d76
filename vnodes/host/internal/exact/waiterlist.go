package exact

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// waiter is the reply to a request that has run at the leader, and that may not be sent yet.
//
// A write must wait until its entry is committed. A request without an entry must wait too, for two things. The entries
// that it has seen must be committed, or a command that failed on reading them would reveal a write that may never happen.
// And this replica must be known to have still been the leader when the request ran, by its lease or by a majority's
// answer, or the reply could be stale.
type waiter struct {
	r     *wire.Request
	code  wire.Code
	reply []byte

	index  uint64        // the log must be committed up to this index
	logged bool          // the request has an entry of its own; otherwise the leadership must be confirmed
	at     time.Duration // when the request ran
}

// unanswered returns the error code for a request that is given up: Maybe if its entry may still be committed, and
// otherwise code.
func (w *waiter) unanswered(code wire.Code) wire.Code {
	if w.logged {
		return wire.Maybe
	}
	return code
}

// exceedsMajority reports whether w is a write that asks for more copies than a commit needs.
func (w *waiter) exceedsMajority(voters int) bool {
	return w.logged && w.r.Call.Copies(voters) > ring.Majority(voters)
}

// waiterList is a leader's waiters, sorted by index, so that a commit looks only at those that it concerns. Each leaves
// through one of the take methods, and so is answered once. These only return the waiters, since the group must release
// its mutex before it replies.
type waiterList []waiter

func (l *waiterList) add(w *waiter) {
	at := len(*l)
	for at > 0 && (*l)[at-1].index > w.index { // a read goes before the writes that it has not seen
		at--
	}
	*l = slices.Insert(*l, at, *w)
}

// stallsAt returns the time at which the first waiter will have waited for one busyTick; never if there is none.
func (l *waiterList) stallsAt() time.Duration {
	if len(*l) == 0 {
		return never
	}
	return (*l)[0].at + busyTick
}

// uncommittedSince reports whether the first waiter ran before t, and still waits for its commit.
func (l *waiterList) uncommittedSince(t time.Duration, commit uint64) bool {
	return len(*l) > 0 && (*l)[0].index > commit && (*l)[0].at < t
}

// takeCommitted removes the waiters whose index is committed and for which answerable is true, and appends them to due.
func (l *waiterList) takeCommitted(due []waiter, commit uint64, answerable func(*waiter) bool) []waiter {
	all, kept, i := *l, 0, 0
	for ; i < len(all) && all[i].index <= commit; i++ {
		if w := &all[i]; answerable(w) {
			due = append(due, *w)
		} else {
			all[kept] = *w
			kept++
		}
	}
	*l = slices.Delete(all, kept, i)
	return due
}

// takeLate removes the waiters whose deadline has passed without a majority's answer.
func (l *waiterList) takeLate(commit uint64) (late []waiter) {
	*l = slices.DeleteFunc(*l, func(w waiter) bool {
		committed := w.logged && w.index <= commit
		if committed || !slot.Late(w.r) {
			return false
		}
		late = append(late, w)
		return true
	})
	return late
}

// takeDeposed moves all waiters to due, with the answers of a replica that no longer leads.
func (l *waiterList) takeDeposed(due []waiter) []waiter {
	for _, w := range *l {
		w.code = w.unanswered(wire.NotLeader)
		w.reply = nil
		due = append(due, w)
	}
	*l = nil
	return due
}
