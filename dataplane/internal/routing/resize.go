package routing

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
)

// While a resize pauses the ring, operations wait at the node that their caller has asked. After the switch every
// partition number has another meaning, so they locate their keys again, and what peers have planned before is stale.

// Quiet reports whether every operation is waiting for the pause to end. Queries whose handlers may be slow do not count:
// the hosts that run them either wait for them, or let them go on through the switch.
func (r *Router) Quiet() bool {
	parked := r.load.parked.Load() // first, so that an operation that is parked meanwhile is not counted twice
	return r.load.operations.Load() <= parked
}

// admit returns the verdict on beginning a round in o.ring.
func (o *operation) admit() admission.Verdict {
	if o.from != "" && o.epoch <= o.ring.Epoch { // a sender with a newer ring is past the pause, and can wait
		return cluster.Admit(o.ring, admission.Forwarded)
	}
	return cluster.Admit(o.ring, admission.Operation)
}

func (o *operation) parkOrRefuse(verdict admission.Verdict) {
	if verdict.Action == admission.Wait {
		o.park()
		return
	}
	o.finish(verdict.Code, []byte(verdict.Message))
}

// relocate finds o's partition in a ring of another size than it was located in, or returns the code that ends o.
func (o *operation) relocate() wire.Code {
	switch {
	case o.from != "" && o.epoch < o.ring.Resized():
		return wire.Stale
	case o.from != "": // it has arrived before this node's switch
		o.part = o.forwardedPartition()
	case o.call.Flags&(wire.CallRestore|wire.CallDeliver|wire.CallBatch) == 0:
		o.part = o.ring.Locate(o.call.Bucket, o.call.Key)
	case o.ran:
		return wire.Maybe
	case o.batch():
		return wire.Refused // its commands then run one by one
	default:
		return wire.Conflict
	}
	o.partitions = int32(o.ring.Q())
	return wire.OK
}

func (o *operation) forwardedPartition() ring.Partition {
	if o.call.Flags&wire.CallRestore != 0 {
		return o.part
	}
	return o.ring.Locate(o.call.Bucket, o.call.Key)
}

// locatedBy reports whether the commands of a batch that the caller has grouped name their partitions in g.
func locatedBy(g *ring.Ring, batch *wire.Call) bool {
	for rest := batch.Body; len(rest) > 0; {
		var c wire.BatchedCall
		var ok bool
		if rest, ok = c.Cut(rest); !ok || g.Locate(batch.Bucket, c.Key) != ring.Partition(c.Partition) {
			return false
		}
	}
	return true
}

func resized() []byte { return message("the ring has got more partitions since the request began") }

// park plans again when the pause has ended.
func (o *operation) park() {
	r := o.r
	started := r.goroutines.Go(func() {
		ctx, cancel := context.WithDeadline(r.stop, o.deadline)
		defer cancel()
		defer context.AfterFunc(r.waits.open, cancel)()
		err := o.awaitUnpaused(ctx)
		switch {
		case err == nil:
			o.plan()
		case r.waits.open.Err() != nil:
			o.giveUp()
		default:
			o.lastCode, o.lastText = wire.Deadline, message("the ring is being resized, and the deadline passed before the switch")
			o.expire()
		}
	})
	if !started {
		o.giveUp()
	}
}

func (o *operation) awaitUnpaused(ctx context.Context) error {
	if !o.slowQuery {
		o.r.load.parked.Add(1)
		defer o.r.load.parked.Add(-1)
	}
	return o.r.Unpaused(ctx)
}

// fromOtherSize takes a peer's request that may have been planned with a ring of another size, and reports whether it
// has. One for a replica waits until this node has switched too.
func (r *Router) fromOtherSize(in *Inbound) bool {
	switch g, epoch := r.Rings.Ring(), ring.Epoch(in.Epoch); {
	case epoch < g.Resized():
		in.To.Reply(wire.Stale, uint64(g.Epoch), resized())
	case epoch > g.Epoch && g.Policy.Split.Phase == ring.Sealed && in.Op != wire.OpCommand && in.Op != wire.OpQuery:
		if later := *in; !r.goroutines.Go(func() { r.serveCaughtUp(later) }) {
			in.To.Reply(wire.ShuttingDown, uint64(g.Epoch), message("the node shuts down"))
		}
	default:
		return false
	}
	return true
}

func (r *Router) serveCaughtUp(in Inbound) {
	until := in.Deadline
	if until.IsZero() {
		until = r.Deadline(r.stop)
	}
	r.CatchUp(r.stop, ring.Epoch(in.Epoch), in.From, until)
	if r.Epoch() < in.Epoch {
		in.To.Reply(wire.Behind, r.Epoch(), message("this node could not fetch the ring of epoch %d", in.Epoch))
		return
	}
	r.Serve(in)
}
