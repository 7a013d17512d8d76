package ringcoretest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// crashResident tests a workflow with Resident, and then calls check.
func crashResident(t *testing.T, fn func(w *workflow.Run) error, check func(*testing.T), parts ...workflow.Part) {
	t.Helper()
	resident := checkout
	resident.Resident = true
	parts = append(parts, resident.By(func(w *workflow.Run, _ int) (none, error) { return none{}, fn(w) }))
	cfg := ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{workflow.Service("orders", parts...)}}
	ringcoretest.CrashAtEachStep(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		caller := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return checkout.Start(t.Context(), caller, "o1", 0) })
		if _, err := checkout.Result(t.Context(), caller, "o1"); err != nil {
			t.Fatal(err)
		}
		check(t)
	})
}

func TestCrashAtEachStepTriesAResidentWorkflowBothWays(t *testing.T) {
	testenv.Slow(t)
	pack := typed.Task[int, int]{Service: "orders", Name: "pack"}
	onPack := func(_ context.Context, _ typed.Run, n int) (int, error) { return n, nil }
	var stayed atomic.Bool
	fn := func(w *workflow.Run) error {
		if err := w.After(time.Second).Err(); err != nil {
			return err
		}
		if _, err := workflow.Each(w, pack, []int{1}, workflow.Pace{}); err != nil {
			return err
		}
		began := time.Now() // for the test only
		err := w.After(time.Second).Err()
		if time.Since(began) > time.Second/2 {
			stayed.Store(true)
		}
		return err
	}
	stays := make(map[string]bool) // by test
	crashResident(t, fn, func(t *testing.T) { stays[t.Name()] = stayed.Swap(false) }, pack.By(onPack))
	replayedStays, replayed := stays[t.Name()+"/not_resident"]
	if !stays[t.Name()] || !replayed || replayedStays {
		t.Errorf("the function has stayed in memory: %v", stays)
	}
}

func TestCrashAtEachStepFindsTimeNowInAResidentWorkflow(t *testing.T) {
	fn := func(w *workflow.Run) error {
		_ = w.After(time.Second).Err()
		_ = w.After(time.Second).Err()
		return w.After(time.Duration(time.Now().Nanosecond())).Err()
	}
	wantFailure(t, func() { crashResident(t, fn, func(*testing.T) {}) }, "checkout is held", "step 3", "time.Now")
}
