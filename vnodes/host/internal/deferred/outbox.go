package deferred

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

const (
	// deliveriesAtOnce is how many batches a partition has under way to one service, not counting those to targets that have
	// failed or are busy. Meanwhile the other outboxes fill up, which makes for fewer and larger batches.
	deliveriesAtOnce = 8
	// fewestCalls is the shortest batch for a busy target.
	fewestCalls = 8

	// The pauses after tries in which nothing has run double from the first to the longest.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	busyPause    = 400 * time.Millisecond // the longest for a target that is only busy
	holdPause    = 200 * time.Millisecond // the longest for an outbox that keeps a hold waiting

	// shownFailures is after how many failures in a row a message shows their cause.
	shownFailures = 3
	// restCheck is how often a runner whose vnode rests looks whether the lull has ended.
	restCheck = 20 * time.Millisecond
)

// outbox is the state of the deliveries to one partition. One batch is under way at a time.
type outbox struct {
	messages.Pace
	busy     bool          // a batch is under way
	failures int           // tries in a row in which nothing has run
	tried    time.Time     // when the last of those ended
	pause    time.Duration // from then until the next
	deleted  uint64        // the messages up to this ID are delivered and deleted
}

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

// delivery is the end of a batch.
type delivery struct {
	messages.Answer
	batch messages.Batch
	done  []calls.Call // those that have run
	err   error
}

func (r *runner) outbox(l hidden.Lane) *outbox {
	if r.outboxes[l] == nil {
		r.outboxes[l] = new(outbox)
	}
	return r.outboxes[l]
}

// holding reports whether new batches wait, and how long it takes at most until that must be asked again.
func (r *runner) holding() (held bool, wait time.Duration) {
	if left := r.part.slots.MessagesHeld(); left > 0 {
		return true, left
	}
	return r.holdEnds != nil, longestSleep
}

// sendable returns the outboxes that may send a batch now, and the time until one may.
func (r *runner) sendable() (lanes []hidden.Lane, wait time.Duration) {
	underWay := make(map[uint32]int) // by service, so that one that is missing holds up no other
	for l, o := range r.outboxes {
		if o.busy && o.prompt() {
			target, _ := l.Target()
			underWay[target]++
		}
	}
	held, wait := r.holding()
	for l := range r.lanes {
		target, isOutbox := l.Target()
		if !isOutbox {
			continue
		}
		o := r.outbox(l)
		if o.busy || r.waitsForTarget(l) {
			continue
		}
		if held && r.standing == leading && !slices.Contains(r.sending, l) { // it is quiescent, and must stay so
			continue
		}
		left := o.pauseLeft(held)
		switch {
		case left > 0 && slices.Contains(r.sending, l): // nothing tells of the beginning of a hold
			wait = min(wait, left, holdPause)
		case left > 0:
			wait = min(wait, left)
		case !o.prompt():
			lanes = append(lanes, l)
		case underWay[target] < deliveriesAtOnce:
			lanes = append(lanes, l)
			underWay[target]++
		}
	}
	if len(lanes) > 0 {
		wait = 0
	}
	return lanes, wait
}

// planMessages returns what the next step is to do about messages.
func (r *runner) planMessages() messages.Step {
	s := messages.Step{
		Delivered: r.delivered,
		Answers:   r.answers,
		Paces:     make(map[hidden.Lane]messages.Pace),
		Runs:      func(service uint32) bool { return r.Services[service] != nil },
		Removed:   r.removed,
	}
	s.Send, _ = r.sendable()
	slices.Sort(s.Send) // scans that move forward cost less
	s.Holding, _ = r.holding()
	for _, l := range s.Send {
		if pace := r.outbox(l).Pace; pace != (messages.Pace{}) {
			s.Paces[l] = pace
		}
	}
	return s
}

// startDeliveries takes over what a committed step has done about messages. No batch is sent before that: a message of a
// command that is not committed must not run, and a later leader must find the batch noted.
func (r *runner) startDeliveries(s *messages.Step) {
	for i := range s.Delivered {
		r.outbox(s.Delivered[i].Lane).deleted = s.Delivered[i].ID
	}
	r.delivered = nil
	r.answers = nil
	r.sending = s.Sending
	for _, batch := range s.Batches {
		r.deliver(batch)
	}
}

// untilRested is the time until a step can do anything. One of a vnode that rests only sends and deletes messages.
func (r *runner) untilRested() time.Duration {
	if r.v.Rest() == 0 || r.hasBookkeeping() {
		return 0
	}
	_, ready := r.sendable()
	return min(ready, restCheck)
}

var (
	errNoService = errors.New("this node does not run the service that they are for")
	errNotTaken  = errors.New("its target has not taken it: that lacks the method or is busy, and cannot say which while a member lacks the capability delivery")
)

// deliver sends a batch in the background.
func (r *runner) deliver(b messages.Batch) {
	l := b.Calls[0].Lane
	r.outbox(l).busy = r.Tasks.Go(func() {
		end := delivery{Answer: messages.Answer{Lane: l}, batch: b, err: errNoService}
		if id, _ := l.Target(); r.Services[id] != nil {
			r.exchange(id, &end)
		} else if r.removed(id) {
			r.Log.Warn("messages for a removed service are deleted, and questions answered", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "messages", len(b.Calls))
			end.done = b.Calls
		}
		r.post(func(n *news) { n.deliveries = append(n.deliveries, end) })
	})
}

// exchange delivers d's batch to a service, and fills in how that has ended.
func (r *runner) exchange(service uint32, d *delivery) {
	send := func(call wire.Call) (*messages.Receipt, error) {
		ctx, cancel := context.WithTimeout(r.Ctx, messages.DeliveryTimeout)
		defer cancel()
		reply, err := r.Config.Command(ctx, r.Services[service].Name, call)
		if err != nil {
			return nil, err
		}
		return messages.ParseReceipt(reply)
	}
	from := messages.NewSource(r.v.ID.Service, r.v.ID.Partition)
	receipt, err := send(d.batch.Delivery(from))
	ended := !mayRun(err)
	if err != nil && ended && d.batch.Doubted {
		receipt, _ = send(d.batch.Inquiry(from)) // the first error is the cause
	}
	d.done, d.Answer = d.batch.Answered(ended, receipt)
	d.err = err
}

// mayRun reports whether a batch whose delivery has returned err may have run without a reply, or may run yet.
func mayRun(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return err != nil && (!ok || e.Code == wire.Maybe || e.Code == wire.QuorumNotMet)
}

// removed reports whether the cluster has removed a service that this node does not run, and has no new one of that name.
func (r *runner) removed(service uint32) bool {
	for name := range r.Config.Registry.Removed() {
		if wire.ServiceID(name) == service {
			return !r.Config.Registry.Lacks(r.Node, service)
		}
	}
	return false
}

// endDelivery keeps what the next step must know of d, and sets the outbox's pace.
func (r *runner) endDelivery(d *delivery) {
	o := r.outbox(d.Lane)
	o.busy = false
	if d.Receipt != nil {
		o.Fence = d.Receipt.Fence
	}
	switch {
	case len(d.done) == len(d.batch.Calls):
		o.failures = 0
		if len(d.done) == o.Calls { // the pace has limited the batch
			o.Calls *= 2
		} else {
			o.Calls = 0
		}
	case len(d.done) > 0:
		o.failures = 0
		o.Calls = max(2*len(d.done), fewestCalls)
	case d.err == nil && d.batch.Moot(d.Receipt):
		o.failures = 0
	default:
		r.noteFailure(o, d)
	}
	r.delivered = append(r.delivered, d.done...)
	if d.Ended || d.Stuck != nil {
		r.answers = append(r.answers, d.Answer)
	}
}

// noteFailure pauses an outbox after a try in which nothing has run, and has its first message show why.
func (r *runner) noteFailure(o *outbox, d *delivery) {
	var cause string
	longest := longestPause
	switch {
	case d.err != nil:
		cause = d.err.Error()
	case d.Receipt.Cause != "":
		cause = d.Receipt.Cause
	case d.Receipt.Bare:
		cause = errNotTaken.Error()
	default:
		longest = busyPause
		o.Calls = fewestCalls
	}
	r.Log.Debug("messages not delivered yet", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", cause)
	o.tried = time.Now()
	o.pause = system.Jitter(system.Backoff{First: firstPause, Limit: longest}.Delay(o.failures))
	o.failures++
	if first := d.batch.Calls[0]; cause != "" && !first.Shows(cause) && o.failures%shownFailures == 0 {
		first.Tries = o.failures
		first.Error = cause
		d.Stuck = &first
	}
}
