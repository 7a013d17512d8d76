//go:build linux

// Package work does the units whose instructions the program above it counts. It is copied into older releases, so it
// uses only what they all have.
package work

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/units"
)

var only = flag.String("only", "", "loads, with commas between; all if empty")

const (
	partitions = 8
	callers    = 8

	// startGrid is longer than a cluster takes to form. The virtual clock begins at a multiple of it.
	startGrid = 3 * time.Second

	// runPace gives each partition as many runs a second as on real nodes with 64 partitions and 64 callers. Most commits
	// are then alone in their partition, and the work by the clock has its real share.
	runPace = 50 * time.Millisecond
)

// load is what is counted of one load of package units.
type load struct {
	name string
	each int           // units of each caller
	pace time.Duration // from the start of a caller's unit to its next; 0 for no pause
	// window is the virtual time of a measurement. The units end in its first half, and their deferred work in the rest.
	window time.Duration
}

// loads take under a minute together. After that a cluster would flush its memtables and compare its replicas, and charge
// that to whichever load is running.
var loads = []load{
	{"put", 250, 0, 2500 * time.Millisecond},
	{"get", 500, 0, 2500 * time.Millisecond},
	{"command", 250, 0, 2500 * time.Millisecond},
	{"update-1k", 100, 0, 2500 * time.Millisecond},
	{"query", 500, 0, 2500 * time.Millisecond},
	{"message", 100, 0, 2500 * time.Millisecond},
	{"task", 100, 0, 2500 * time.Millisecond},
	{"run", 30, runPace, 4 * time.Second},
	{"run+removal", 30, runPace, 6 * time.Second},
}

// mark has cachegrind write down its counts so far, and returns the number in the name of that file.
//
// Cachegrind writes only when a process ends. So mark forks, and the child, which has inherited the counts, ends at once.
func mark(t *testing.T) int {
	child, _, errno := syscall.RawSyscall(syscall.SYS_CLONE, uintptr(syscall.SIGCHLD), 0, 0)
	if errno != 0 {
		t.Fatal("fork:", errno)
	}
	if child == 0 {
		_, _, _ = syscall.RawSyscall(syscall.SYS_EXIT_GROUP, 0, 0, 0)
	}
	_, err := syscall.Wait4(int(child), nil, 0, nil)
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(int(child), nil, 0, nil)
	}
	if err != nil {
		t.Fatal("wait for the fork:", err)
	}
	return int(child)
}

// TestWork runs two clusters through the same windows of time. One does the units in them, and the other rests, which
// shows what a cluster does by the clock in each. For each window it prints a line with the load's name, the number of
// units, and the marks before and after.
func TestWork(t *testing.T) {
	testenv.Bench(t, "instructions")
	skipped := func(l load) bool { return *only != "" && !slices.Contains(strings.Split(*only, ","), l.name) }
	working := slices.DeleteFunc(slices.Clone(loads), skipped)
	resting := slices.Clone(working)
	for i := range resting {
		resting[i].each = 0
	}
	measureAll(t, resting)
	measureAll(t, working)
}

func measureAll(t *testing.T, loads []load) {
	cfg := node.Config{Partitions: partitions, Services: units.Services()}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		driver := units.Driver{Client: c.Client(client.Config{})}
		// A cluster takes a random time to form. The loads must meet its ticks at the same moments in each count, since a
		// partition gets its spare follower at a tick. Otherwise short loads differ by 2 %.
		time.Sleep(time.Until(time.Now().Truncate(startGrid).Add(startGrid)))
		added := 0
		for _, l := range loads {
			work := driver.Load(l.name, callers)
			added += l.measure(t, work) * work.Adds
			if work.Drained != nil {
				c.Must(work.Drained())
			}
		}
		c.Must(driver.CheckTotal(added))
	})
}

// measure returns how many units it has done, with those of the warm-up.
func (l load) measure(t *testing.T, work units.Load) int {
	warm := max(work.Warm, 8)
	l.fillWindow(t, work, warm)
	before := mark(t)
	l.fillWindow(t, work, l.each)
	after := mark(t)
	fmt.Println("measured", l.name, callers*l.each, before, after)
	return callers * (warm + l.each)
}

// fillWindow has each caller do n units, and returns when the window is over.
func (l load) fillWindow(t *testing.T, work units.Load, n int) {
	began := time.Now()
	var running sync.WaitGroup
	for caller := range callers {
		first := began.Add(l.pace * time.Duration(caller) / callers)
		running.Go(func() {
			for i := range n {
				time.Sleep(time.Until(first.Add(l.pace * time.Duration(i))))
				if err := work.Unit(caller); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	if time.Since(began) > l.window/2 {
		t.Fatalf("%d units of %s took %v, which leaves too little of the window to their deferred work", n, l.name, time.Since(began))
	}
	time.Sleep(time.Until(began.Add(l.window)))
}
