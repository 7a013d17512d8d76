package roundtrip

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/backlog"
)

const (
	// Far is the round trip from which TCP itself makes large values queue.
	Far = 20 * time.Millisecond

	calmAfter = 8 // periods without late bytes or a full link, after which there is no limit
)

// Flow follows the requests on the connection to one peer, to tell a full link from a silent one. The transport
// feeds it. It is safe for concurrent use, and a nil Flow, which stands for no connection, can be asked by its own methods.
type Flow struct {
	backlog.Window
	disk backlog.Disk // see Table.Disk

	limit   atomic.Int64 // of the backlog; 0 while the link keeps up
	wasFull atomic.Bool  // in this period
	silent  atomic.Bool
	far     atomic.Bool

	mu          sync.Mutex
	periodBegan flowMark
	calmPeriods int // in a row
}

// flowMark is the state of a Flow at some time.
type flowMark struct {
	at              time.Time
	queued, arrived int64
}

// Tick must be called several times a period, with the round trip, and whether a sign of life is overdue.
func (f *Flow) Tick(trip time.Duration, silent bool) {
	f.silent.Store(silent)
	f.far.Store(trip >= Far)
	f.SetTrip(trip)
	f.disk.SetTrip(trip)
	f.mu.Lock()
	defer f.mu.Unlock()
	queued, arrived := f.Positions()
	began, now := f.periodBegan, flowMark{time.Now(), queued, arrived}
	if now.at.Sub(began.at) < f.Period() {
		return
	}
	f.periodBegan = now
	late := began.queued-now.arrived > backlog.Small
	f.calmPeriods++
	wasFull := f.wasFull.Swap(false)
	if late || wasFull {
		f.calmPeriods = 0
		f.limit.Store(max(now.arrived-began.arrived, backlog.Small))
	} else if f.calmPeriods >= calmAfter {
		f.limit.Store(0)
	}
}

// Full reports whether the link has been late, and has more under way than it carries in a period. What can wait
// should then not be sent. A period is at least two round trips, so the limit rises until the link is in full use.
func (f *Flow) Full() bool {
	if f == nil {
		return false
	}
	limit := f.limit.Load()
	full := limit > 0 && f.Backlog() > limit
	if full {
		f.wasFull.Store(true)
	}
	return full
}

// Strained reports whether the link has no room, or has lately been late.
func (f *Flow) Strained() bool { return f != nil && (f.limit.Load() > 0 || !f.HasRoom()) }

// Live reports whether there is a connection, and no sign of life is overdue.
func (f *Flow) Live() bool { return f != nil && !f.silent.Load() }

// Outrun reports whether the link has fallen far behind the others, so that a copy that no quorum needs should be sent
// later. Unlike Full it sees a sudden burst. A near link is given a period to catch up.
func (f *Flow) Outrun() bool { return f != nil && f.Overrun() && (f.far.Load() || f.Full()) }
