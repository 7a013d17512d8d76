package deferred_test

import (
	"context"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// job runs every five minutes, and sends a message and starts a task each time.
type job struct{ runs, messages, results atomic.Int64 }

const (
	jobEvery = 5 * time.Minute
	jobsADay = int64(24 * time.Hour / jobEvery)
)

func (j *job) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	switch tx.Put(tx.Key(), cmd); string(cmd) {
	case "run":
		j.runs.Add(1)
		tx.At("next", tx.Now().Add(jobEvery), cmd)
		tx.Send("job", "", []byte("other"), []byte("message"))
		tx.Start(nil)
	case "message":
		j.messages.Add(1)
	case "result":
		j.results.Add(1)
	}
	return nil, nil
}

func (*job) RunTask(context.Context, vnodes.Run, []byte) ([]byte, error) {
	return []byte("result"), nil
}

func (*job) TaskFailed(vnodes.Run, []byte, error) []byte { return nil }

// TestMonth is make soak NAME=month: 30 days of virtual time, on a lone host with the default settings. In the second half
// nothing may be a tenth larger than it has been in the first.
func TestMonth(t *testing.T) {
	testenv.Soak(t, "month")
	const days = 30
	sim.BubbleWithin(t, (days+1)*24*time.Hour, func(t *testing.T) {
		j, sizes := new(job), make(map[string][]int64)
		n := loneHost(t, vnodes.Service{Name: "job", N: 1, New: func(ring.Partition) vnodes.Vnode { return j }})
		if _, err := command(n, wire.Call{Key: []byte("k"), Body: []byte("run")}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(jobEvery / 2)
		for day := int64(1); day <= days; day++ {
			time.Sleep(24 * time.Hour)
			if want := day*jobsADay + 1; j.runs.Load() != want || j.messages.Load() != want || j.results.Load() != want {
				t.Fatalf("day %d: %d runs, %d messages and %d results, want %d each", day, j.runs.Load(), j.messages.Load(), j.results.Load(), want)
			}
			today := stateOf(t, n)
			t.Log("day", day, today)
			for what, size := range today {
				sizes[what] = append(sizes[what], size)
			}
		}
		for what, byDay := range sizes {
			if early, late := slices.Max(byDay[:days/2]), slices.Max(byDay[days/2:]); late > early+early/10 {
				t.Errorf("the %s grow, by day: %v", what, byDay)
			}
		}
	})
}

func loneHost(t *testing.T, service vnodes.Service) *hosttest.Node {
	return hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
		n.Services = []vnodes.Service{service}
		n.Tune = func(c *env.Config) {
			c.CompareEvery, c.Logger, c.Capability = 0, nil, func(string) int { return 2 }
			c.Command = func(_ context.Context, _ string, call wire.Call) ([]byte, error) { return command(n, call) }
		}
	}).Node(1)
}

// command stands in for the router.
func command(n *hosttest.Node, call wire.Call) ([]byte, error) {
	r := n.World.Ring()
	req := hosttest.Request(wire.OpCommand, r, n.Services[0].Name, "", "")
	call.ID = req.Call.ID
	req.Call, req.Partition = call, uint16(r.Locate(call.Bucket, call.Key))
	a := n.Ask(req)
	if a.Code != wire.OK {
		return nil, wire.Errorf(a.Code, "%s", a.Body)
	}
	return a.Body, nil
}

func stateOf(t *testing.T, n *hosttest.Node) map[string]int64 {
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	state := map[string]int64{"records": n.Host.Load().Load().Records, "heap bytes": int64(memory.HeapAlloc), "goroutines": int64(runtime.NumGoroutine())}
	err := filepath.Walk(n.Dir(), func(_ string, file fs.FileInfo, err error) error {
		if err == nil {
			state["file bytes"] += file.Size()
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return state
}
