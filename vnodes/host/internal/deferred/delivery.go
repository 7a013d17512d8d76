package deferred

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

var (
	errNoService = errors.New("this node does not run the service that they are for")
	errNotTaken  = errors.New("its target has not taken it: that lacks the method or is busy, and cannot say which while a member lacks the capability delivery")
)

// delivery is one attempt to deliver a batch of messages to another partition.
type delivery struct {
	outbox *outbox
	batch  messages.Batch
	load   load // what this batch has added to sender.underWay

	// These are set when the attempt ends.
	messages.Answer
	err error
}

// complete reports whether the whole batch has run.
func (d *delivery) complete() bool { return len(d.Done) == len(d.batch.Calls) }

// deletionBytes estimates the bytes in a log entry that deleting the delivered messages from their outbox takes.
func (d *delivery) deletionBytes() (size int) {
	const fixed = 80
	for i := range d.Done {
		size += fixed + len(d.Done[i].Bucket) + len(d.Done[i].Key)
	}
	return size
}

// cause says why none of the batch's messages has run. It is empty if the target is merely busy.
func (d *delivery) cause() string {
	switch {
	case d.err != nil:
		return d.err.Error()
	case d.Receipt.Bare:
		return errNotTaken.Error()
	}
	return d.Receipt.Cause
}

// deliver sends d's batch, and waits for the answer.
func (r *runner) deliver(d *delivery) {
	d.Lane = d.outbox.lane
	switch target := d.outbox.target; {
	case r.Runs(target):
		r.exchange(target, d)
	case r.Removed(target):
		r.Log.Warn("messages for a removed service are deleted, and questions answered", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "messages", len(d.batch.Calls))
		d.Done = d.batch.Calls
	default:
		d.err = errNoService
	}
	if len(d.Done) == 0 && (d.err != nil || !d.batch.Moot(d.Receipt)) {
		r.Log.Debug("messages not delivered yet", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", d.cause())
	}
	r.sender.endDelivery(d)
}

// exchange delivers d's batch to a service, and fills in how that has ended.
func (r *runner) exchange(service uint32, d *delivery) {
	send := func(call wire.Call) (*messages.Receipt, error) {
		ctx, cancel := context.WithTimeout(r.Ctx, d.batch.Timeout())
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
		receipt, _ = send(d.batch.Inquiry(from)) // ask whether an earlier attempt has run; err remains the cause
	}
	d.Answer = d.batch.Answered(ended, receipt)
	d.err = err
}

// mayRun reports whether a batch whose delivery has returned err may have run without a reply, or may run yet.
func mayRun(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return err != nil && (!ok || e.Code == wire.Maybe || e.Code == wire.QuorumNotMet)
}

// Removed reports whether the cluster has removed a service that this node does not run, and has no new one of that name.
func (r *runner) Removed(service uint32) bool {
	for name := range r.Config.Registry.Removed() {
		if wire.ServiceID(name) == service {
			return !r.Config.Registry.Lacks(r.Node, service)
		}
	}
	return false
}

// Runs reports whether this node runs a service.
func (r *runner) Runs(service uint32) bool { return r.Services[service] != nil }
