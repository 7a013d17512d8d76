package dataplane

import (
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// batch reads a connection's frames and holds the cork over those that came together.
type batch struct {
	cork   *socket.Cork
	frames *wire.Reader
	also   *outbox      // also flushed when a batch ends; may be nil
	slot   *socket.Slot // is busy during a batch, so that its grace period starts only once; may be nil
	n      int          // frames of the present batch; 0 if the cork is not held
}

// batchFrames is the most frames that are handled before their output is flushed.
const batchFrames = 128

// next returns the next frame. The one before has been handled.
func (b *batch) next() (wire.Frame, error) {
	if b.n == batchFrames || !b.frames.Ready() {
		b.end()
	}
	f, err := b.frames.Read()
	if err == nil {
		if b.n == 0 {
			b.cork.Hold()
			b.slot.Begin()
		}
		b.n++
	}
	return f, err
}

// end releases the cork, if it is held.
func (b *batch) end() {
	if b.n > 0 {
		b.n = 0
		b.slot.End(socket.IdleGrace)
		b.cork.Release()
		if b.also != nil {
			b.also.Flush()
		}
	}
}
