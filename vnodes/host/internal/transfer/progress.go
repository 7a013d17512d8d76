package transfer

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Progress is the state of a transfer that this node drives.
type Progress struct {
	Session journal.Session `json:"session"`
	Phase   string          `json:"phase"`
	Records int64           `json:"records"` // that have arrived
	Bytes   int64           `json:"bytes"`   // of their keys and values
	Total   int64           `json:"total"`   // records expected; grows with the data; 0 if only other nodes know
	Begun   time.Time       `json:"begun"`
	// Still is the time since the last record, phase change or attempt.
	Still time.Duration `json:"still,omitempty"`
	// Speed is in bytes per second, over the last few seconds. Older versions do not send it.
	Speed int64 `json:"speed,omitempty"`
}

// Refills reports whether the transfer fills a slot whose previous node was removed by force.
func (p *Progress) Refills() bool { return p.Session.Kind == KindCatchUp }

// Queued reports whether the transfer has not begun.
func (p *Progress) Queued() bool { return p.Phase == PhaseQueued }

// PhaseQueued is the phase of a job that waits for its turn.
const PhaseQueued = "queued"

// Progress describes d.
func (d *Job) Progress() Progress {
	p := Progress{
		Session: d.Session, Phase: *d.phase.Load(), Records: d.Records.Load(), Bytes: d.Bytes.Load(),
		Total: d.Total.Load(), Begun: d.Begun, Still: time.Since(*d.beat.Load()), Speed: d.speed.read(time.Now()),
	}
	if p.Queued() {
		p.Still = 0 // it is not stuck, however long those before it take
	}
	return p
}

// Enter begins a phase.
func (d *Job) Enter(phase string) {
	d.phase.Store(&phase)
	d.Count(0, 0)
}

// Moved counts writes that have arrived.
func (d *Job) Moved(writes []storage.Write) { d.Count(len(writes), storage.BytesOf(writes)) }

// Count adds to the progress, which also shows that the transfer is not stuck.
func (d *Job) Count(records, bytes int) {
	now := time.Now()
	d.Records.Add(int64(records))
	d.Bytes.Add(int64(bytes))
	d.speed.add(now, int64(bytes))
	d.beat.Store(&now)
}

const speedPeriod = 5 * time.Second

// speedometer averages bytes per second over the current and the previous speedPeriod.
type speedometer struct {
	mu                sync.Mutex
	previous, current speedSample
}

type speedSample struct {
	since time.Time
	bytes int64
}

func (s *speedometer) add(now time.Time, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current.since.IsZero() {
		s.previous.since, s.current.since = now, now
	}
	s.current.bytes += bytes
	if now.Sub(s.current.since) > speedPeriod {
		s.previous, s.current = s.current, speedSample{since: now}
	}
}

// read divides by at least a second: the first chunk passes any rate limit at once.
func (s *speedometer) read(now time.Time) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(float64(s.previous.bytes+s.current.bytes) / max(now.Sub(s.previous.since).Seconds(), 1))
}

// Restart resets the progress, because everything is sent again.
func (d *Job) Restart() {
	d.Records.Store(0)
	d.Bytes.Store(0)
	d.Total.Store(0)
}
