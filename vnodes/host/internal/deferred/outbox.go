package deferred

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

const (
	// fewestCalls is the number of messages to which batches shrink while their target is busy.
	fewestCalls = 8

	// After a delivery in which no message has run, the outbox backs off exponentially, from firstPause to
	// longestPause.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	busyPause    = 400 * time.Millisecond // the longest pause if the target is merely busy
	holdPause    = 200 * time.Millisecond // the longest pause while a backup or a resize may be waiting for the delivery

	// shownFailures is the number of failed deliveries in a row after which the error is stored in the outbox's first
	// message, where operators see it.
	shownFailures = 3
	// maxListed is how many messages of an outbox a follower keeps track of one by one.
	maxListed = 64
)

// outbox is a replica's state in memory for the stored messages to one target partition. At most one batch of them is
// in flight.
type outbox struct {
	lane   hidden.Lane
	target uint32 // the ID of the target's service

	// Each stored message is either in listed, or has a time of from or later. A follower removes a message from listed
	// when it applies the leader's deletion of it. So it knows that the outbox is empty without searching its store.
	listed  []listedMessage
	from    uint64 // 0 if all messages are in listed
	changed bool   // from was set again since sender.overdue, so a search that began then is out of date

	more      bool      // the outbox may have messages that need another batch
	quiescent bool      // the last dispatch has found none of its messages under way
	busy      bool      // a batch is being picked, or is under way
	ended     *delivery // the latest finished delivery, until a dispatch takes it to store its result
	recording int       // how many commands have stored such a result, and are not yet committed

	messages.Pace
	failures int           // deliveries in a row in which no message has run
	tried    time.Time     // when the latest failed delivery ended
	pause    time.Duration // the wait between that failure and the next delivery
}

type listedMessage struct{ time, keyHash uint64 }

// earlier returns the earlier of two times, of which 0 stands for none.
func earlier(a, b uint64) uint64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// first returns a lower bound on the times of the outbox's messages; 0 if it has none.
func (o *outbox) first() uint64 {
	first := o.from
	for _, m := range o.listed {
		first = earlier(first, m.time)
	}
	return first
}

// notice notes that there may be messages from time t on.
func (o *outbox) notice(t uint64) {
	o.from = earlier(o.first(), t)
	o.listed = nil
	o.changed = true
	o.more = true
}

// list notes a message that this replica has received through replication, as a follower.
func (o *outbox) list(m listedMessage) {
	o.listed = append(o.listed, m)
	o.more = true
	o.quiescent = false
	if len(o.listed) > maxListed {
		o.notice(m.time)
	}
}

func (o *outbox) strike(m listedMessage) {
	o.listed = slices.DeleteFunc(o.listed, func(other listedMessage) bool { return other == m })
}

// doubt makes the next dispatch read the outbox's records again, because the state in memory may be wrong, as after a
// failed commit or a change of leader.
func (o *outbox) doubt() {
	o.more = true
	o.quiescent = false
}

// inUse reports whether a delivery is in flight, or its result has yet to be committed.
func (o *outbox) inUse() bool { return o.busy || o.ended != nil || o.recording > 0 }

// prompt reports whether the target keeps up: the last delivery has succeeded, and the size of batches is not reduced.
func (o *outbox) prompt() bool { return o.failures == 0 && o.Calls == 0 }

// pauseLeft returns what is left of the backoff before the next delivery. held shortens it: a backup or a resize may be
// waiting for that delivery.
func (o *outbox) pauseLeft(held bool) time.Duration {
	switch {
	case o.failures == 0:
		return 0
	case held:
		return min(o.pause, holdPause) - time.Since(o.tried)
	}
	return o.pause - time.Since(o.tried)
}

// setPace adapts the size of the next batch, and the backoff, to how much of the finished delivery d has run.
func (o *outbox) setPace(d *delivery) {
	if d.Receipt != nil {
		o.Fence = d.Receipt.Fence
	}
	switch {
	case d.complete():
		o.failures = 0
		if len(d.Done) == o.Calls { // the batch had the largest size allowed, so allow more
			o.Calls *= 2
		} else {
			o.Calls = 0
		}
	case len(d.Done) > 0:
		o.failures = 0
		o.Calls = max(2*len(d.Done), fewestCalls)
	case d.err == nil && d.batch.Moot(d.Receipt):
		o.failures = 0
	default:
		o.noteFailure(d)
	}
}

// noteFailure backs off after a delivery in which no message has run. After repeated failures it has the error stored
// in the first message, for operators.
func (o *outbox) noteFailure(d *delivery) {
	cause := d.cause()
	longest := longestPause
	if cause == "" {
		longest = busyPause
		o.Calls = fewestCalls
	}
	o.tried = time.Now()
	o.pause = system.Jitter(system.Backoff{First: firstPause, Limit: longest}.Delay(o.failures))
	o.failures++
	if first := d.batch.Calls[0]; cause != "" && !first.Shows(cause) && o.failures%shownFailures == 0 {
		first.Tries = o.failures
		first.Error = cause
		d.Stuck = &first
	}
}
