package cluster

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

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
