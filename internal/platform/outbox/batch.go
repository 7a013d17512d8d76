package outbox

import (
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// batchFrames is the most frames that are handled before their output is flushed.
const batchFrames = 128

// Batch reads a connection's frames, and holds the cork over those that arrived together. It belongs to the
// connection's reader, who must call End last.
type Batch struct {
	Frames *wire.Reader
	Out    *Outbox      // of the same connection; what lingers there is written when a batch ends
	Slot   *socket.Slot // is busy during a batch, so that its grace period starts only once; may be nil
	Ending func()       // is called before the cork is released; may be nil

	n int // frames of the present batch; 0 if the cork is not held
}

// Next returns the next frame. The one before has been handled.
func (b *Batch) Next() (wire.Frame, error) {
	if b.n == batchFrames || !b.Frames.Ready() {
		b.End()
	}
	f, err := b.Frames.Read()
	if err == nil {
		b.n++
		if b.n == 1 {
			b.Out.cfg.Cork.Hold()
			b.Slot.Begin()
		}
	}
	return f, err
}

// End releases the cork, if it is held.
func (b *Batch) End() {
	if b.n == 0 {
		return
	}
	b.n = 0
	if b.Ending != nil {
		b.Ending()
	}
	b.Slot.End(socket.IdleGrace)
	b.Out.cfg.Cork.Release()
	b.Out.Flush()
}
