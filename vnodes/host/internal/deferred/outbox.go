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
	// fewestCalls is the shortest batch for a busy target.
	fewestCalls = 8

	// The pauses after tries in which nothing has run double from the first to the longest.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	busyPause    = 400 * time.Millisecond // the longest for a target that is only busy
	holdPause    = 200 * time.Millisecond // the longest for an outbox that keeps a hold waiting

	// shownFailures is after how many failures in a row a message shows their cause.
	shownFailures = 3
	// maxListed is how many messages of an outbox a follower keeps track of one by one.
	maxListed = 64
)

// outbox is what a replica knows of its messages for one partition. One batch is under way at a time.
type outbox struct {
	lane   hidden.Lane
	target uint32 // the service

	// Each message is listed, or is no earlier than from. A follower strikes a listed one when it applies its deletion,
	// and so need not search its store.
	listed  []listedMessage
	from    uint64 // 0 if all are listed
	changed bool   // from was set after sender.overdue

	more      bool      // it may have messages that need another batch
	quiescent bool      // the last dispatch has found none of its messages under way
	busy      bool      // a batch is being picked, or is under way
	ended     *delivery // the last try, until a dispatch takes it
	recording int       // dispatches that have taken a try, and wait for their commit

	messages.Pace
	failures int           // tries in a row in which nothing has run
	tried    time.Time     // when the last of those ended
	pause    time.Duration // from then until the next
}

type listedMessage struct{ time, keyHash uint64 }

// earlier returns the earlier of two times, of which 0 stands for none.
func earlier(a, b uint64) uint64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// first is a time that no message is before; 0 if there is none.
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

// list notes a message that another leader has written.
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

// doubt has the outbox looked at again, since its records may not be as the last dispatch has left them.
func (o *outbox) doubt() {
	o.more = true
	o.quiescent = false
}

// inUse reports whether a try or its record is unfinished.
func (o *outbox) inUse() bool { return o.busy || o.ended != nil || o.recording > 0 }

// prompt reports whether the target has run all of the last batch.
func (o *outbox) prompt() bool { return o.failures == 0 && o.Calls == 0 }

// pauseLeft is the time until the next try. held says that a hold may be waiting for it.
func (o *outbox) pauseLeft(held bool) time.Duration {
	switch {
	case o.failures == 0:
		return 0
	case held:
		return min(o.pause, holdPause) - time.Since(o.tried)
	}
	return o.pause - time.Since(o.tried)
}

// setPace follows the end of a try.
func (o *outbox) setPace(d *delivery) {
	if d.Receipt != nil {
		o.Fence = d.Receipt.Fence
	}
	switch {
	case d.complete():
		o.failures = 0
		if len(d.Done) == o.Calls { // the pace has limited the batch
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

// noteFailure pauses the outbox after a try in which nothing has run, and has its first message show why.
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
