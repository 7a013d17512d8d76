package host

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// driver is one job that moves or deletes records, with its progress.
type driver struct {
	session Session
	phase   atomic.Pointer[string]
	records atomic.Int64
	bytes   atomic.Int64
	total   atomic.Int64 // records expected
	begun   time.Time
	beat    atomic.Pointer[time.Time] // the last progress
	speed   speedometer
	cancel  context.CancelFunc
}

// The kinds of work that drivers do beside the steps of the ring.
const (
	kindHinted  ring.StepKind = "hinted"   // hints on their way to their owner
	kindCatchUp ring.StepKind = "catch-up" // a restarted slot takes records from the others
	kindClean   ring.StepKind = "clean"    // a copy that has left goes
	kindRepair  ring.StepKind = "repair"   // a damaged slot takes records from the others
)

// drivers runs jobs, at most one under each key, and lists their progress.
type drivers struct {
	*env
	ended     chan struct{} // woken when a job other than a hint delivery ends
	hintEnded chan struct{} // woken when a hint delivery ends

	mu      sync.Mutex
	running map[string]*driver
}

func newDrivers(e *env) *drivers {
	return &drivers{env: e, ended: make(chan struct{}, 1), hintEnded: make(chan struct{}, 1), running: make(map[string]*driver)}
}

// start runs fn in a new goroutine, unless a job runs under key already. It reports whether it
// did.
func (ds *drivers) start(key string, s Session, fn func(context.Context, *driver)) (begun bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if _, running := ds.running[key]; running {
		return false
	}
	ctx, cancel := context.WithCancel(ds.ctx)
	d := &driver{session: s, begun: ds.now(), cancel: cancel}
	d.enter("begun")
	ds.running[key] = d
	started := ds.tasks.spawn(func() {
		defer cancel()
		fn(ctx, d)
		ds.mu.Lock()
		delete(ds.running, key)
		ds.mu.Unlock()
		if s.Kind != kindHinted {
			wake(ds.ended) // more may have come up under this key
			return
		}
		wake(ds.hintEnded)
	})
	if !started {
		cancel()
		delete(ds.running, key)
	}
	return started
}

// all lists the running jobs.
func (ds *drivers) all() []*driver {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return slices.Collect(maps.Values(ds.running))
}

func (ds *drivers) progress() (all []Progress) {
	for _, d := range ds.all() {
		all = append(all, d.progress())
	}
	return all
}

// show lists a job that runs on the caller's goroutine, until hide.
func (ds *drivers) show(d *driver) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.running[shownKey(d)] = d
}

func (ds *drivers) hide(d *driver) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if key := shownKey(d); ds.running[key] == d {
		delete(ds.running, key)
	}
}

func shownKey(d *driver) string { return fmt.Sprintf("%s-%d", d.session.Kind, d.session.Partition) }
