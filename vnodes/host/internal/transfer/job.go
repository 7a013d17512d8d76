package transfer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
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
