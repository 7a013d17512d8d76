package slot

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// meterEvery is the sampling interval: timing every request would cost too much.
const meterEvery = 16

// meter counts a vnode's requests and samples their latency, from arrival to reply.
type meter struct {
	requests atomic.Uint64
	smoothed atomic.Int64 // moving average in nanoseconds, weight 1/8; 0 without a sample
}

// due counts a request, and reports whether it is to be timed.
func (m *meter) due() bool { return m.requests.Add(1)%meterEvery == 1 }

// admit counts r, and may time it.
func (m *meter) admit(r *wire.Request) {
	if !m.due() {
		return
	}
	began := time.Now()
	to := r.Replier
	r.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
		m.timed(time.Since(began))
		to.Reply(code, epoch, body)
	})
}

// timed records a sample. One of two concurrent samples may be lost.
func (m *meter) timed(took time.Duration) {
	old := m.smoothed.Load()
	if old == 0 {
		m.smoothed.Store(int64(max(took, 1)))
		return
	}
	m.smoothed.Store(max(old+(int64(took)-old)/8, 1))
}
