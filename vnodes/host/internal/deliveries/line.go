// Package deliveries has the deliveries of messages take short turns on a vnode's worker, so that callers do not wait for
// them. Only that worker uses a [Line].
package deliveries

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/held"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

const (
	// lineTime is how long a delivery waits in line. It is well below messages.DeliveryTimeout, so its sender gets an answer.
	lineTime = time.Second
	// backlogTime is for how long deliveries that have used up a turn are taken to have a backlog.
	backlogTime = time.Second
)

// SourceOf returns the sender of a delivery; false for any other request.
func SourceOf(r *wire.Request) (messages.Source, bool) {
	if r.Op != wire.OpCommand || r.Call.Flags&wire.CallDeliver == 0 {
		return messages.Source{}, false
	}
	return messages.SourceOf(r.Call.Body)
}

// Line is the deliveries of messages that wait so that a vnode's callers can go first.
//
// Every partition may send this vnode a batch, and each batch can fill a turn of its worker. If they all waited in the
// inbox, a caller behind them would wait for one turn for each sending partition. So once deliveries have used
// fairqueue.ShortTurn, further ones wait here. The invariants are:
//   - The whole line has one entry in the inbox, so a caller waits for one turn of deliveries.
//   - The sender that was served longest ago goes next, so none starves.
//   - A delivery that is passed over after lineTime is answered without running. Its sender then knows that it can send
//     the batch again, instead of timing out in doubt.
//
// Only the vnode's worker uses a Line.
type Line struct {
	Wake func() bool // has the worker call Resume after all that is in its inbox; false if it stops

	line     []inLine
	served   map[messages.Source]time.Time // when each sender last had a turn, during this backlog
	spent    time.Duration                 // the time spent on deliveries since they last yielded
	yielding bool                          // deliveries wait until Resume
	yielded  time.Time                     // when that last began
	overdue  bool                          // the delivery that is being handled has waited for lineTime
}

// inLine is a delivery that waits for a turn.
type inLine struct {
	r     *wire.Request
	from  messages.Source
	since time.Time
}

// Yielding reports whether deliveries have used up their turn, and wait until Resume.
func (l *Line) Yielding() bool { return l.yielding }

// Overdue reports whether the delivery that is being handled has waited too long, and is only to get its receipt.
func (l *Line) Overdue() bool { return l.overdue }

// Len is how many deliveries wait.
func (l *Line) Len() int { return len(l.line) }

// HasBacklog reports whether deliveries have used up a turn lately.
func (l *Line) HasBacklog() bool { return time.Since(l.yielded) < backlogTime }

// MustWait reports whether r must get in line.
func (l *Line) MustWait(r *wire.Request) bool {
	if !l.yielding {
		return false
	}
	_, delivers := SourceOf(r)
	return delivers
}

// Add keeps a delivery for Resume; false if too many wait.
func (l *Line) Add(r *wire.Request, from messages.Source) bool {
	if len(l.line) >= held.Max {
		return false
	}
	l.line = append(l.line, inLine{r, from, time.Now()})
	return true
}

// Charge adds a delivery to the present turn, and has the next ones yield if that is used up.
func (l *Line) Charge(from messages.Source, took time.Duration) {
	now := time.Now()
	if now.Sub(l.yielded) > took+backlogTime {
		l.served = nil
	}
	l.spent += took
	if l.spent <= fairqueue.ShortTurn && len(l.line) == 0 {
		return
	}
	if l.served == nil {
		l.served = make(map[messages.Source]time.Time)
	}
	l.served[from] = now
	if l.spent > fairqueue.ShortTurn {
		l.spent = 0
		l.yielded = now
		l.yielding = l.Wake() // a vnode that stops gets to the end of its line
	}
}

// Resume has deliveries handled until they have used up a turn. The sender that has not had one for longest goes first,
// so that one whose delivery was skipped loses nothing by it.
func (l *Line) Resume(handle func(*wire.Request)) {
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
func (l *Line) skipOverdue(handle func(*wire.Request)) {
	l.overdue = true
	for len(l.line) > 0 && time.Since(l.line[0].since) > lineTime {
		r := l.line[0].r
		l.line = slices.Delete(l.line, 0, 1)
		handle(r)
	}
	l.overdue = false
}
