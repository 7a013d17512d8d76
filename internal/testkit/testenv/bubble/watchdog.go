package bubble

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	watchEvery = time.Second            // of real time, between two looks at a bubble
	tickEvery  = 100 * time.Millisecond // of virtual time
	lastWords  = 3 * time.Second        // of real time, before go test's timeout ends the process
)

// watchdog watches one bubble. A goroutine inside counts ticks of virtual time and enforces the limit. One outside
// notices when the ticks stop.
type watchdog struct {
	test     string
	limit    atomic.Int64 // a time.Duration
	timeline atomic.Pointer[func() string]
	root     atomic.Pointer[goroutine] // the one that runs the test; nil until it does
	ticks    atomic.Int64

	done    chan struct{}
	running sync.WaitGroup
}

func startWatchdog(t *testing.T, limit time.Duration) *watchdog {
	d := &watchdog{test: t.Name(), done: make(chan struct{})}
	d.limit.Store(int64(limit))
	var timeout <-chan time.Time
	if deadline, ok := t.Deadline(); ok {
		timeout = time.After(time.Until(deadline) - lastWords)
	}
	if !counted() {
		d.running.Go(func() { d.watchOutside(timeout) })
	}
	return d
}

// counted reports whether the test's instructions are being counted. It then runs so slowly that virtual time seems to
// stand still, and the watchdog's looks at all stacks would be counted too.
func counted() bool { return os.Getenv("RINGCORE_TEST_COUNTED") != "" }

func (d *watchdog) stop() {
	close(d.done)
	d.running.Wait()
}

// enter is called by the test's goroutine. It watches from inside the bubble until the test's last cleanup.
func (d *watchdog) enter(t *testing.T) {
	d.root.Store(new(goroutine(debug.Stack())))
	var inside sync.WaitGroup
	done := make(chan struct{})
	inside.Go(func() { d.watchInside(done) })
	t.Cleanup(func() {
		close(done)
		inside.Wait()
	})
}

func (d *watchdog) watchInside(done <-chan struct{}) {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	var wait longWait
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		elapsed := time.Duration(d.ticks.Add(1)) * tickEvery
		limit := time.Duration(d.limit.Load())
		switch {
		case limit != NoLimit && elapsed > limit:
			panic(d.reportWaits(fmt.Sprintf("the test has not ended after its limit of %v of virtual time", limit)))
		case limit == NoLimit && elapsed%lookEvery == 0 && wait.look(d.rootNow()):
			fmt.Fprintln(os.Stderr, d.reportWaits(fmt.Sprintf(
				"the test has waited in one place for %v of virtual time. It goes on, because it has no limit: see Cluster.Limit", DefaultLimit)))
		}
	}
}

// rootNow returns the present stack of the test's goroutine.
func (d *watchdog) rootNow() goroutine {
	for _, g := range goroutinesOf(allStacks(), d.root.Load().bubble()) {
		if g.id() == d.root.Load().id() {
			return g
		}
	}
	return ""
}

// lookEvery is the virtual time between two looks at a test without a limit.
const lookEvery = DefaultLimit / 5

// longWait notices that a goroutine stays in one place for DefaultLimit.
type longWait struct {
	place  string
	waited time.Duration
}

// look reports, once for each wait, whether g has stayed for so long. A time.Sleep surely ends, and does not count.
func (w *longWait) look(g goroutine) bool {
	if g.sleeps() || g.frames() != w.place {
		*w = longWait{place: g.frames()}
		return false
	}
	w.waited += lookEvery
	return w.waited == DefaultLimit
}

func (d *watchdog) watchOutside(timeout <-chan time.Time) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var (
		seen  int64  // ticks at the last look
		last  *stall // at the last look
		looks int    // in a row that found it
	)
	for {
		select {
		case <-d.done:
			return
		case <-timeout:
			if d.root.Load() != nil {
				fmt.Fprintln(os.Stderr, d.reportWaits("go test is about to time out"))
			}
			continue
		case <-tick.C:
		}
		if ticks := d.ticks.Load(); ticks != seen || d.root.Load() == nil {
			seen = ticks
			last = nil
			continue
		}
		began := time.Now()
		stacks := allStacks()
		why, culprits := diagnose(stacks, d.root.Load().bubble())
		tick.Reset(max(watchEvery, 20*time.Since(began))) // a look stops all goroutines, and a large cluster has many
		if why != last {
			last = why
			looks = 0
		}
		looks++
		if looks != why.looks {
			continue
		}
		report := d.report("virtual time cannot advance, because "+why.advice, culprits, stacks)
		if why.fatal {
			panic(report)
		}
		fmt.Fprintln(os.Stderr, report) // t.Log would be lost when the test times out
	}
}

// shownGoroutines is how many stacks a report has. The others are in its file.
const shownGoroutines = 12

// reportWaits is the report of a test whose virtual time runs on. It shows the test's goroutine, and then the others
// that are in a test file.
func (d *watchdog) reportWaits(why string) string {
	stacks := allStacks()
	root := d.root.Load()
	var own, others []goroutine
	for _, g := range goroutinesOf(stacks, root.bubble()) {
		switch {
		case g.id() == root.id():
			own = append(own, g)
		case g.inTestFile() && !g.runsBubble():
			others = append(others, g)
		}
	}
	return d.report(why+". Waiting", append(own, others...), stacks)
}

func (d *watchdog) report(why string, shown []goroutine, stacks string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s:\n\n", d.test, why)
	for _, g := range shown[:min(len(shown), shownGoroutines)] {
		fmt.Fprintf(&b, "%s\n\n", g)
	}
	fmt.Fprintf(&b, "All goroutines: %s", Keep("stacks", stacks))
	if timeline := d.timeline.Load(); timeline != nil {
		fmt.Fprintf(&b, "\n\n%s", (*timeline)())
	}
	return b.String()
}
