package deferred

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// deliveriesAtOnce is how many batches a partition has under way, not counting those to targets that have failed.
// Meanwhile the other outboxes fill up, which makes for fewer and larger batches.
const deliveriesAtOnce = 8

// outbox is the state of the deliveries to one partition. One batch is under way at a time, which keeps the order.
type outbox struct {
	busy     bool
	failures int       // in a row
	pause    time.Time // no delivery before this
	deleted  uint64    // the messages up to this ID are delivered and deleted
}

// delivery is the end of a batch.
type delivery struct {
	hidden.Answer
	done []hidden.Call // those that have run
	left bool          // it is certain that the others have not
	err  error
}

func (r *runner) outbox(l hidden.Lane) *outbox {
	if r.outboxes[l] == nil {
		r.outboxes[l] = new(outbox)
	}
	return r.outboxes[l]
}

// sendable returns the outboxes that may send a batch now, and the time until one may.
func (r *runner) sendable() (lanes []hidden.Lane, wait time.Duration) {
	free, now := deliveriesAtOnce, time.Now()
	for _, o := range r.outboxes {
		if o.busy && o.failures == 0 {
			free--
		}
	}
	wait = longestSleep
	for l := range r.lanes {
		if _, out := l.Target(); !out {
			continue
		}
		switch o := r.outbox(l); {
		case o.busy, r.waitsForTarget(l):
		case r.holdEnds != nil && r.stepped && !slices.Contains(r.sending, l):
		case o.pause.After(now):
			wait = min(wait, o.pause.Sub(now))
		case o.failures > 0:
			lanes, wait = append(lanes, l), 0
		case free > 0:
			lanes, wait, free = append(lanes, l), 0, free-1
		}
	}
	return lanes, wait
}

var errNoService = errors.New("this node does not run the service that they are for")

// deliver sends a batch in the background.
func (r *runner) deliver(b hidden.Batch) {
	batch, l := b.Calls, b.Calls[0].Lane
	r.outbox(l).busy = r.Tasks.Go(func() {
		end := delivery{Answer: hidden.Answer{Lane: l, Picked: b.Picked}, err: errNoService}
		if id, _ := l.Target(); r.Services[id] != nil {
			reply, err := r.send(id, batch)
			ended := !mayRun(err)
			if end.err = err; err != nil && ended && b.Doubted {
				reply, err = r.send(id, hidden.Inquiry(batch))
			}
			end.done, end.Listed = hidden.Delivered(batch, reply), err == nil
			end.left = ended && len(end.done) < len(batch)
		} else if r.removed(id) {
			r.Log.Warn("messages for a removed service are deleted", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "messages", len(batch))
			end.done = batch
		}
		r.post(func(n *news) { n.deliveries = append(n.deliveries, end) })
	})
}

func (r *runner) send(service uint32, batch []hidden.Call) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Ctx, hidden.DeliveryTimeout)
	defer cancel()
	return r.Config.Command(ctx, r.Services[service].Name, hidden.Delivery(r.v.ID.Service, r.v.ID.Partition, batch))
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

func (r *runner) endDelivery(d *delivery) {
	if d.left {
		r.answers = append(r.answers, d.Answer)
	}
	o := r.outbox(d.Lane)
	if o.busy = false; len(d.done) > 0 {
		o.failures, r.delivered = 0, append(r.delivered, d.done...)
		return
	}
	r.Log.Debug("messages not delivered yet", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", d.err)
	o.pause = time.Now().Add(system.Jitter(system.Backoff{First: 50 * time.Millisecond, Limit: 2 * time.Second}.Delay(o.failures)))
	o.failures++
}
