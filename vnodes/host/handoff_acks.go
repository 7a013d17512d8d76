package host

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// acks answers the frames of a stream in their order, each when it is done, so that the
// next one is taken while the disk is busy with those before it.
type acks struct {
	answer *answerer
	rc     *receiver
	queue  chan pendingAck
	broken chan struct{} // closed when an answer was an error, or could not be sent
	ended  chan struct{}
}

type pendingAck struct {
	frame wire.Frame // without its body
	done  <-chan error
}

func newAcks(a *answerer, rc *receiver) *acks {
	x := &acks{answer: a, rc: rc, queue: make(chan pendingAck, pipeWindow), broken: make(chan struct{}), ended: make(chan struct{})}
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
			x.answer.env.log.Info("handoff refused", "transfer", x.rc.open.Session.ID, "partition", x.rc.p, "err", err)
			x.answer.fail(&p.frame, err)
		} else if err = x.answer.ok(&p.frame, nil); err == nil {
			_ = x.answer.st.SetDeadline(time.Now().Add(2 * pipeTimeout)) // answering set a shorter deadline
			continue
		}
		close(x.broken)
		_ = x.answer.st.Close() // stops the reader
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
