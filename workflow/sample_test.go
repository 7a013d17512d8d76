package workflow_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests the sample of runs that a node replays after its start.

// wantStatusAfterAMinute checks that the status then has a warning with the texts, or no warning if there are none.
func (s story) wantStatusAfterAMinute(texts ...string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	status, err := s.Node(0).Admin().Status(s.t.Context())
	must(s.t, err)
	must(s.t, testcluster.Mentions(status.Warnings, texts...))
	if len(texts) == 0 && len(status.Warnings) > 0 {
		s.t.Fatalf("status warns: %q", status.Warnings)
	}
}

func TestMisfitIsReportedUntilNoneIsLeft(t *testing.T) {
	tell(t, 1, firstRelease, func(_ *testing.T, s story) {
		s.startWaiting("a", "b")
		s.deploy(s.Nodes(), flow.By(secondRelease))
		s.wantStatusAfterAMinute("its run of flow would be held: the journal has step 2 (signal number)", "service check flows")
		time.Sleep(2 * time.Minute)
		s.wantStatusAfterAMinute("would be held")
		s.awaitState("a", workflow.Running, "")
		s.awaitState("b", workflow.Running, "")

		named, other := "a", "b"
		if strings.Contains(s.Warnings()[0], `key "b"`) {
			named, other = other, named
		}
		s.do(flow.Kill, named)
		s.wantStatusAfterAMinute(fmt.Sprintf("key %q", other))
		s.do(flow.Kill, other)
		s.wantStatusAfterAMinute()
	})
}

func TestSampleWarnsOfAPanicAndOfAMissingWorkflow(t *testing.T) {
	tell(t, 1, firstRelease, func(_ *testing.T, s story) {
		s.startWaiting("a")
		s.deploy(s.Nodes(), flow.By(func(*workflow.Run, int) (int, error) { panic("oops") }))
		s.wantStatusAfterAMinute("would be held: the function has panicked")
		s.deploy(s.Nodes(), interpret.By(onInterpret))
		s.wantStatusAfterAMinute(`this release has no workflow "flow"`)
		s.deploy(s.Nodes(), flow.By(firstRelease))
		s.wantStatusAfterAMinute()
		s.finishWith("a", 1, 10)
	})
}

func TestFunctionThatHangsEndsTheSample(t *testing.T) {
	tell(t, 1, firstRelease, func(t *testing.T, s story) {
		var hung atomic.Int32
		release := make(chan struct{})
		defer close(release)
		hangs := func(w *workflow.Run, _ int) (int, error) {
			if strings.HasPrefix(w.Key(), "old") {
				hung.Add(1)
				<-release
			}
			return firstRelease(w, 0)
		}
		s.startWaiting(numberedKeys("old", 20)...)
		s.deploy(s.Nodes(), flow.By(hangs))
		time.Sleep(12 * time.Second)
		began := time.Now()
		for _, key := range numberedKeys("new", 20) {
			s.start(key, 0)
			s.finishWith(key, 1, 10)
		}
		if took := time.Since(began); took > 2*time.Second || hung.Load() != 1 {
			t.Errorf("other runs took %v beside %d replays that hang", took, hung.Load())
		}
		s.wantStatusAfterAMinute(`key "old`, "a replay of its run of flow hangs")
		if hung.Load() != 1 {
			t.Errorf("%d replays hang", hung.Load())
		}
	})
}

// COUNT=100000 tries a large node.
func TestSampleIsBoundedAndWritesNothing(t *testing.T) {
	rare := workflow.Workflow[int, int]{Service: "flows", Name: "rare"}
	var replays, writes atomic.Int64
	counted := func(w *workflow.Run, _ int) (int, error) {
		replays.Add(1)
		return readsOne(w, 0)
	}
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: config(flow.By(counted), rare.By(readsOne)).Services}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		const callers = 50
		var starts sync.WaitGroup
		for caller := range callers {
			starts.Go(func() {
				for _, key := range numberedKeys(fmt.Sprint(caller, "-"), testenv.Count(t, 1500)/callers) {
					if err := flow.Start(t.Context(), c.Node(0), key, 0); err != nil {
						t.Error(err)
					}
				}
			})
		}
		starts.Wait()
		c.Must(rare.Start(t.Context(), c.Node(0), "rare", 0))

		// sample restarts the node, and counts what it does from just before its sample until well after it.
		sample := func(parts ...workflow.Part) (writesMeanwhile int64) {
			c.Machine(c.Node(0)).HealDisk()
			n := c.Restart(c.Node(0), testcluster.Services(config(parts...).Services...))
			time.Sleep(8 * time.Second)
			replays.Store(0)
			writes.Store(0)
			c.Machine(n).SetDisk(func(d *sim.Disk) {
				d.Fault = func(op, path string) error {
					if op != "read" && op != "open" {
						t.Log(op, path)
						writes.Add(1)
					}
					return nil
				}
			})
			time.Sleep(2 * time.Minute)
			return writes.Load()
		}
		if wrote := sample(flow.By(counted), rare.By(readsOne)); wrote > 0 || replays.Load() != 1000-1 {
			t.Errorf("a clean sample has made %d writes, and %d replays beside that of the rare run", wrote, replays.Load())
		}
		if wrote := sample(flow.By(counted), rare.By(firstRelease)); wrote > 0 || replays.Load() > 1000 {
			t.Errorf("a sample with a misfit has made %d writes and %d replays", wrote, replays.Load())
		}
		c.Must(testcluster.Mentions(c.Warnings(), "its run of rare would be held"))
		c.Must(flow.Start(t.Context(), c.Node(0), "last", 0))
		if writes.Load() == 0 {
			t.Error("the test does not see the node's writes")
		}
	})
}
