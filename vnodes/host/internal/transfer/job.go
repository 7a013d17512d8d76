package transfer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Job is one job that moves or deletes records, with its progress.
type Job struct {
	Session journal.Session
	phase   atomic.Pointer[string]
	Records atomic.Int64
	Bytes   atomic.Int64
	Total   atomic.Int64 // records expected
	Begun   time.Time
	beat    atomic.Pointer[time.Time] // the last progress
	speed   speedometer
	Cancel  context.CancelFunc
}

// NewJob returns a job that its caller runs. It is not listed; see Jobs.Show.
func NewJob(e *env.Env, s journal.Session, phase string) *Job {
	d := &Job{Session: s, Begun: e.Now(), Cancel: func() {}}
	d.Enter(phase)
	return d
}

// The kinds of jobs beside the steps of the ring.
const (
	KindHinted  ring.StepKind = "hinted"   // hints on their way to their owner
	KindCatchUp ring.StepKind = "catch-up" // a restarted slot takes records from the others
	KindClean   ring.StepKind = "clean"    // a copy that has left goes
	KindRepair  ring.StepKind = "repair"   // a damaged slot takes records from the others
	KindCompare ring.StepKind = "exchange" // a comparison moves records
)

// Jobs runs jobs, at most one under each key, and lists their progress.
type Jobs struct {
	*env.Env
	Ended     chan struct{} // woken when a job other than a hint delivery ends
	HintEnded chan struct{} // woken when a hint delivery ends

	mu      sync.Mutex
	running map[string]*Job
}

// NewJobs returns an empty list.
func NewJobs(e *env.Env) *Jobs {
	return &Jobs{Env: e, Ended: make(chan struct{}, 1), HintEnded: make(chan struct{}, 1), running: make(map[string]*Job)}
}

// Start runs fn in a new goroutine, unless a job runs under key already. It reports whether it
// did.
func (ds *Jobs) Start(key string, s journal.Session, fn func(context.Context, *Job)) (begun bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if _, running := ds.running[key]; running {
		return false
	}
	ctx, cancel := context.WithCancel(ds.Ctx)
	d := NewJob(ds.Env, s, "begun")
	d.Cancel = cancel
	ds.running[key] = d
	started := ds.Tasks.Go(func() {
		defer cancel()
		fn(ctx, d)
		ds.mu.Lock()
		delete(ds.running, key)
		ds.mu.Unlock()
		if s.Kind != KindHinted {
			system.Wake(ds.Ended) // more may have come up under this key
			return
		}
		system.Wake(ds.HintEnded)
	})
	if !started {
		cancel()
		delete(ds.running, key)
	}
	return started
}

// All lists the running jobs.
func (ds *Jobs) All() []*Job {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return slices.Collect(maps.Values(ds.running))
}

// Progress describes the listed jobs.
func (ds *Jobs) Progress() (all []Progress) {
	for _, d := range ds.All() {
		all = append(all, d.Progress())
	}
	return all
}

// Show lists a job that runs on the caller's goroutine, until Hide.
func (ds *Jobs) Show(d *Job) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.running[shownKey(d)] = d
}

// Hide ends Show.
func (ds *Jobs) Hide(d *Job) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if key := shownKey(d); ds.running[key] == d {
		delete(ds.running, key)
	}
}

func shownKey(d *Job) string { return fmt.Sprintf("%s-%d", d.Session.Kind, d.Session.Partition) }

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

// PhaseQueued is the phase of a job that waits in a Queue.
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
		s.previous.since = now
		s.current.since = now
	}
	s.current.bytes += bytes
	if now.Sub(s.current.since) > speedPeriod {
		s.previous = s.current
		s.current = speedSample{since: now}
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
