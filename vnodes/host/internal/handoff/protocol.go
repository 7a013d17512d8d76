package handoff

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A handoff stream: the sender's frames, and the receiver's answer to each, in
// order, with the frame's id.
//
//	sender                                       receiver
//	request OpHandoff  transfer.Opening (JSON)   OK, or why not
//	chunk   OpHandoff  writes of a service       OK when they are durable; if staged, when written
//	…
//	request OpHandoff  streamEnd (JSON), FlagLast
//	                                             OK (READY) when all is verified and noted durably
//
// Up to transfer.Window frames are unanswered at a time.

// keptAnswer tells the sender what it need not send again.
type keptAnswer struct {
	Services map[string]keptRecords `json:"services,omitempty"`
}

// keptRecords is what a receiver has of a service from earlier streams.
type keptRecords struct {
	Key []byte `json:"key,omitempty"` // all that the sender folded up to this key; empty if that is not known any more
}

type streamEnd struct {
	Digests map[string]storage.Digest    `json:"digests,omitempty"` // by service: what the receiver must hold now, with stage
	Groups  map[string]*journal.LogState `json:"groups,omitempty"`  // by service, of those that have a log
}

// acks answers the frames of a stream in their order, each when it is done, so that the
// next one is taken while the disk is busy with those before it.
type acks struct {
	in     *transfer.Inbound
	rc     *receiver
	queue  chan pendingAck
	broken chan struct{} // closed when an answer was an error, or could not be sent
	ended  chan struct{}
}

type pendingAck struct {
	frame wire.Frame // without its body
	done  <-chan error
}

func newAcks(in *transfer.Inbound, rc *receiver) *acks {
	x := &acks{in: in, rc: rc, queue: make(chan pendingAck, transfer.Window), broken: make(chan struct{}), ended: make(chan struct{})}
	go x.run()
	return x
}

// add queues the answer to f; false if the stream is broken.
func (x *acks) add(f *wire.Frame, done <-chan error) bool {
	head := *f
	head.Body = nil
	select {
	case x.queue <- pendingAck{head, done}:
		return true
	case <-x.broken:
		return false
	}
}

func (x *acks) run() {
	defer close(x.ended)
	for p := range x.queue {
		err := <-p.done
		if err == nil && p.frame.Kind == wire.KindChunk {
			err = x.rc.passed(wire.TargetStored)
		}
		if err != nil {
			x.rc.target.Log.Info("handoff refused", "transfer", x.rc.open.Session.ID, "partition", x.rc.p, "err", err)
			x.in.Fail(&p.frame, err)
		} else if err = x.in.OK(&p.frame, nil); err == nil {
			_ = x.in.Stream.SetDeadline(time.Now().Add(2 * env.StreamTimeout)) // answering set a shorter deadline
			continue
		}
		close(x.broken)
		_ = x.in.Stream.Close() // stops the reader
		for p := range x.queue {
			<-p.done //nolint:errcheck // the stream is closed
		}
		return
	}
}

// end waits until all that was queued is answered.
func (x *acks) end() {
	close(x.queue)
	<-x.ended
}

// settled returns a channel that yields err at once.
func settled(err error) <-chan error {
	done := make(chan error, 1)
	done <- err
	return done
}
