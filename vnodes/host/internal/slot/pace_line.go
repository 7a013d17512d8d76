package slot

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

// deliveryLine is the deliveries of messages that have stepped aside for a vnode's callers. In the inbox, a caller would
// wait for a turn of every sending partition. The whole line takes only one place there, so a caller waits for one
// turn. Worker only.
type deliveryLine struct {
	wake func() bool // has the worker call resume after all that is in its inbox; false if it stops

	line     []inLine
	served   map[messages.Source]time.Time // when each sender last had a turn, during this backlog
	spent    time.Duration                 // on deliveries, since they last yielded
	yielding bool                          // deliveries wait until resume
	yielded  time.Time                     // when that last began
	overdue  bool                          // the delivery that is being handled has waited for lineTime
}

// inLine is a delivery that waits for a turn.
type inLine struct {
	r     *wire.Request
	from  messages.Source
	since time.Time
}

func (l *deliveryLine) len() int { return len(l.line) }

// hasBacklog reports whether deliveries have used up a turn lately.
func (l *deliveryLine) hasBacklog() bool { return time.Since(l.yielded) < backlogTime }

// mustWait reports whether r must get in line.
func (l *deliveryLine) mustWait(r *wire.Request) bool {
	if !l.yielding {
		return false
	}
	_, delivers := sourceOf(r)
	return delivers
}

// add keeps a delivery for resume; false if too many wait.
func (l *deliveryLine) add(r *wire.Request, from messages.Source) bool {
	if len(l.line) >= heldMax {
		return false
	}
	l.line = append(l.line, inLine{r, from, time.Now()})
	return true
}

// charge adds a delivery to the present turn, and has the next ones yield if that is used up.
func (l *deliveryLine) charge(from messages.Source, took time.Duration) {
	now := time.Now()
	if now.Sub(l.yielded) > took+backlogTime {
		l.served = nil
	}
	l.spent += took
	if l.spent <= shortTurn && len(l.line) == 0 {
		return
	}
	if l.served == nil {
		l.served = make(map[messages.Source]time.Time)
	}
	l.served[from] = now
	if l.spent > shortTurn {
		l.spent = 0
		l.yielded = now
		l.yielding = l.wake() // a vnode that stops gets to the end of its line
	}
}

// resume has deliveries handled until they have used up a turn. The sender that has not had one for longest goes first,
// so that one whose delivery was skipped loses nothing by it.
func (l *deliveryLine) resume(handle func(*wire.Request)) {
	l.yielding = false
	for len(l.line) > 0 && !l.yielding {
		next := slices.MinFunc(l.line, func(a, b inLine) int {
			return cmp.Or(l.served[a.from].Compare(l.served[b.from]), a.since.Compare(b.since))
		})
		l.line = slices.DeleteFunc(l.line, func(w inLine) bool { return w.r == next.r })
		l.skipOverdue(handle)
		handle(next.r)
	}
}

// skipOverdue has the deliveries that have waited for lineTime handled as overdue: they only get their receipts.
func (l *deliveryLine) skipOverdue(handle func(*wire.Request)) {
	l.overdue = true
	for len(l.line) > 0 && time.Since(l.line[0].since) > lineTime {
		r := l.line[0].r
		l.line = slices.Delete(l.line, 0, 1)
		handle(r)
	}
	l.overdue = false
}
