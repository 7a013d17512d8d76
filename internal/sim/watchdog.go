package sim

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/internal/testenv"
)

const (
	watchEvery = time.Second            // of real time, between two looks at a bubble
	tickEvery  = 100 * time.Millisecond // of virtual time
)

// A stall is a reason why virtual time stands still: it advances only while all goroutines wait for the bubble itself.
type stall struct {
	looks  int  // in a row, before it is reported
	fatal  bool // the bubble can never go on
	advice string
}

// The fatal stalls go by the states of the goroutines, so a slow machine does not cause them. A mutex of the whole
// process may be held by another test, but not for so long.
var (
	onMutex  = &stall{3, true, "a mutex is held by a goroutine that waits. Release it before the wait. Blocked on it"}
	onSocket = &stall{10, true, "a goroutine waits for a real socket or pipe. Use the simulated network, or test in real time. Waiting"}
	busy     = &stall{30, false, "a goroutine never waits. A loop needs a time.Sleep, since computing takes no virtual time. Running now"}
)

// watchdog runs outside a bubble, and reports its stalls. A fatal one ends the test binary.
type watchdog struct {
	bubble  atomic.Pointer[string] // as stack traces name it
	ticks   atomic.Int64
	done    chan struct{}
	running sync.WaitGroup
}

func startWatchdog(test string) *watchdog {
	d := &watchdog{done: make(chan struct{})}
	d.running.Go(func() { d.watch(test) })
	return d
}

func (d *watchdog) watch(test string) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var last *stall
	for seen, looks := int64(0), 0; ; {
		select {
		case <-d.done:
			return
		case <-tick.C:
		}
		if now := d.ticks.Load(); now != seen || d.bubble.Load() == nil {
			seen, last = now, nil
			continue
		}
		stacks := allStacks()
		why, culprits := diagnose(stacks, *d.bubble.Load())
		if why != last {
			last, looks = why, 0
		}
		if looks++; looks != why.looks {
			continue
		}
		report := fmt.Sprintf("%s: virtual time cannot advance, because %s:\n\n%s\n\nAll goroutines: %s",
			test, why.advice, strings.Join(culprits, "\n\n"), testenv.Keep("stacks", stacks))
		if why.fatal {
			panic(report)
		}
		fmt.Fprintln(os.Stderr, report) // t.Log would be lost when the test times out
	}
}

func (d *watchdog) stop() {
	close(d.done)
	d.running.Wait()
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+`)

// watchBubble is called inside the bubble, and counts its ticks until the test's last cleanup.
func (d *watchdog) watchBubble(t *testing.T) {
	d.bubble.Store(new(bubbleName.FindString(string(debug.Stack()))))
	var counter sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	counter.Go(func() {
		for system.Sleep(ctx, tickEvery) {
			d.ticks.Add(1)
		}
	})
	t.Cleanup(func() { stop(); counter.Wait() })
}

func allStacks() string {
	for buf := make([]byte, 4<<20); ; buf = make([]byte, 4*len(buf)) {
		if n := runtime.Stack(buf, true); n < len(buf) {
			return string(buf[:n])
		}
	}
}

// diagnose returns the stall of a bubble whose time stands still, and the stacks of the goroutines that cause it.
func diagnose(stacks, bubble string) (*stall, []string) {
	found := make(map[*stall][]string)
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		switch {
		case bubbleName.FindString(header) != bubble, strings.Contains(header, "(durable)"):
		case strings.Contains(header, "Mutex."):
			found[onMutex] = append(found[onMutex], stack)
		case strings.Contains(header, "IO wait"):
			found[onSocket] = append(found[onSocket], stack)
		default:
			found[busy] = append(found[busy], stack)
		}
	}
	for _, why := range []*stall{busy, onSocket, onMutex} { // each may be what the next ones wait for
		if len(found[why]) > 0 {
			return why, found[why]
		}
	}
	return busy, nil
}
