package cluster

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Backoff is the delay between retries. It starts low because a handoff pauses writes for only milliseconds.
func Backoff(tries int) time.Duration {
	return system.Jitter(system.Backoff{First: 2 * time.Millisecond, Limit: 100 * time.Millisecond}.Delay(tries))
}

// Grace is how long to retry when too few nodes are up. It exceeds the time to detect a node's return.
const Grace = 600 * time.Millisecond

const defaultTimeout = 5 * time.Second

// View is the cluster as one node sees it. dataplane.RouterConfig documents the fields.
type View struct {
	Self     ring.NodeID
	Rings    Rings
	Local    Local
	Peers    Sender
	Up       func(ring.NodeID) bool
	Avoided  func(ring.NodeID) bool // RouterConfig.Draining
	Members  func() []ring.NodeID
	Missing  func(service uint32, p ring.Partition) (why string, unserved bool)
	Unpaused func(context.Context) error
	Log      *slog.Logger
	Timeout  time.Duration // of requests without a deadline; see RequestTimeout

	Trips *roundtrip.Table // those of Local, if it has any
}

// WithDefaults returns a copy of v in which the optional fields are set.
func (v View) WithDefaults() *View {
	v.Trips = cmp.Or(v.Trips, roundtrip.Of(v.Local))
	v.Log = cmp.Or(v.Log, slog.Default())
	if v.Timeout <= 0 {
		v.Timeout = defaultTimeout
	}
	if v.Avoided == nil {
		v.Avoided = func(ring.NodeID) bool { return false }
	}
	if v.Members == nil {
		v.Members = func() []ring.NodeID { return v.Rings.Ring().Nodes() }
	}
	if v.Unpaused == nil {
		v.Unpaused = func(context.Context) error { return nil }
	}
	if v.Missing == nil {
		v.Missing = func(uint32, ring.Partition) (string, bool) { return "", false }
	}
	return &v
}

// RequestTimeout is the time of a request without a deadline: Timeout, or a default that follows the round trip.
func (v *View) RequestTimeout() time.Duration {
	if v.Timeout != defaultTimeout {
		return v.Timeout
	}
	return v.Trips.Wait(defaultTimeout, roundtrip.Request)
}

// GraceTime is Grace, or the time to dial the farthest node.
func (v *View) GraceTime() time.Duration { return v.Trips.Wait(Grace, roundtrip.Stream) }

// Epoch returns the version of this node's ring.
func (v *View) Epoch() uint64 { return uint64(v.Rings.Ring().Epoch) }

// Reachable reports whether node is this one, or is up.
func (v *View) Reachable(node ring.NodeID) bool { return node == v.Self || v.Up(node) }

// Deadline returns that of ctx, or the default one from now.
func (v *View) Deadline(ctx context.Context) time.Time {
	if end, ok := ctx.Deadline(); ok {
		return end
	}
	return time.Now().Add(v.RequestTimeout())
}

// CatchUp fetches the ring of epoch from a node that has it, if it is newer than this node's. It blocks, at most
// until the deadline or the end of ctx.
func (v *View) CatchUp(ctx context.Context, epoch ring.Epoch, from ring.NodeID, deadline time.Time) {
	if from == "" || epoch <= v.Rings.Ring().Epoch {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := v.Rings.Fetch(ctx, epoch, from); err != nil {
		v.Log.Debug("ring not fetched", "epoch", epoch, "peer", from, "err", err)
	}
}

// Local is this node's own vnodes. All methods may be called from any goroutine.
type Local interface {
	// Dispatch hands r to a vnode and calls r.Reply once, by r.Deadline if the vnode can
	// keep it. It does not block for the work. Moved, Stale, Behind, NotReadable,
	// Unavailable, OwnerUp, Overload and DiskFull say that a command surely did not run.
	Dispatch(r *wire.Request)
	// ReadNow answers an OpRead with what Reply would get, if that takes no waiting; else it
	// reports false, and nothing has happened.
	ReadNow(r wire.Request) (code wire.Code, reply []byte, ok bool)
	// Cover emits this node's part of c in key order, tombstones included. The item is
	// valid only during the call. An error of emit stops it and is returned.
	Cover(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error
	// Service describes a registered service; false if there is none of that id.
	Service(id uint32) (wire.ServiceInfo, bool)
	// Resolve makes one reply of those that several replicas gave to q.
	Resolve(service uint32, p ring.Partition, q []byte, replies [][]byte) ([]byte, error)
	// Observe moves this node's clock past stamp, unless that is further ahead than the
	// clock may go.
	Observe(stamp wire.Stamp)
	// Suspect schedules anti-entropy for p, because a replica has missed a write and no hint was stored.
	Suspect(p ring.Partition)
}

// Rings knows the newest ring that this node has seen. Both methods may be
// called from any goroutine.
type Rings interface {
	Ring() *ring.Ring
	// Fetch returns when this node's ring is at epoch or newer; from is a node that has it.
	Fetch(ctx context.Context, epoch ring.Epoch, from ring.NodeID) error
}

// Sender sends requests to peers.
type Sender interface {
	// Send does not block and keeps body, which must not be changed afterwards. done is called
	// once, from any goroutine, possibly before Send returns, and at the latest at the
	// deadline: with the reply, whatever its code, or with an error. Only an error of
	// code Unavailable promises that the node did not get the request.
	Send(node ring.NodeID, h wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error))
}

// Ask sends body to a peer. If node is this one, it dispatches call locally, with body as the effect.
func (v *View) Ask(node ring.NodeID, h wire.Header, call *wire.Call, body []byte, until time.Time, done wire.ReplyFunc) {
	if node == v.Self {
		v.Local.Dispatch(&wire.Request{
			Op: h.Op, Service: h.Service, Partition: h.Partition, Flags: h.Flags, Gen: h.Gen, Epoch: h.Epoch,
			Call: *call, Effect: body, Deadline: until, Replier: done,
		})
		return
	}
	v.Peers.Send(node, h, body, until, func(f wire.Frame, err error) { done(Outcome(f, err)) })
}

// Exchange is a request of AskAll, or the reply to it.
type Exchange struct {
	Node  ring.NodeID
	Slot  uint8
	Body  []byte
	Epoch ring.Epoch // of a reply
}

// AskAll sends requests with the header h at once, as Ask does. It yields the OK replies as they arrive, at most until
// the deadline or the end of ctx.
func (v *View) AskAll(ctx context.Context, h wire.Header, call *wire.Call, requests []Exchange, until time.Time) iter.Seq[Exchange] {
	return func(yield func(Exchange) bool) {
		ctx, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		replies := make(chan *Exchange, len(requests)) // nil for a failure; buffered, so late replies do not block
		for _, x := range requests {
			h.Slot = x.Slot
			v.Ask(x.Node, h, call, x.Body, until, func(code wire.Code, epoch uint64, body []byte) {
				if code != wire.OK {
					replies <- nil
					return
				}
				replies <- &Exchange{x.Node, x.Slot, body, ring.Epoch(epoch)}
			})
		}
		for range requests {
			select {
			case x := <-replies:
				if x != nil && !yield(*x) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// Outcome converts the result of Sender.Send to a code, an epoch and a body.
func Outcome(f wire.Frame, err error) (wire.Code, uint64, []byte) {
	if err == nil {
		return f.Code, f.Epoch, f.Body
	}
	e := AsError(err)
	switch e.Code {
	case wire.Unavailable, wire.Overload, wire.TooLarge:
		return e.Code, e.Epoch, []byte(e.Message)
	}
	return wire.Maybe, e.Epoch, []byte(e.Message)
}

// AsError gives err a code: its own, or Internal.
func AsError(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e
	}
	return &wire.Error{Code: wire.Internal, Message: err.Error()}
}
