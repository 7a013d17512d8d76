package workflow_test

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestItemsKeepTheirIDsInAListThatIsFetchedAgainAfterARestore(t *testing.T) {
	fetch := typed.Task[none, []string]{Service: "flows", Name: "fetch"}
	bill := typed.Task[string, none]{Service: "flows", Name: "bill"}
	var bank outsider
	bank.reset()
	var customers atomic.Pointer[[]string]
	customers.Store(new([]string))
	billsAll := func(w *workflow.Run, _ int) (int, error) {
		items, err := workflow.Do(w, fetch, none{}).Wait()
		for range items { // a longer list takes more steps, as when it comes in pages
			_, _ = workflow.Each(w, fetch, []none{{}}, workflow.Pace{})
		}
		if err == nil {
			_, err = workflow.Each(w, bill, items, workflow.Pace{})
		}
		return 0, err
	}
	tell(t, 1, billsAll, func(t *testing.T, s story) {
		s.Skip(oneDay)
		backup := s.Backup()
		customers.Store(&[]string{"ann", "bob", "bob", "eve"})
		s.Skip(oneDay)
		customers.Store(&[]string{"bob", "dan", "eve", "bob", "bob"})
		s.Restore(backup)
		s.Skip(time.Minute)
		bank.want(t, "ann", "bob", "bob", "bob", "dan", "eve")
	}, flow.On(daily, nil), bill.By(bank.do), fetch.By(func(context.Context, typed.Run, none) ([]string, error) { return *customers.Load(), nil }))
}

func TestBatchThatIsStoppedDuringAPauseRunsNoTask(t *testing.T) {
	var m meter
	fn := processesAll(workflow.Pace{AtOnce: 5})
	task := process.By(m.around(func(context.Context, typed.Run, int) (int, error) { return 1, nil }))
	tell(t, 1, fn, func(t *testing.T, s story) {
		paused := config(flow.By(fn), task)
		paused.Pause = []string{"flows"}
		n := s.Node(0)
		s.Stop(n)
		n = s.RestartWith(n, paused)
		s.Settle()
		for _, key := range []string{"canceled", "killed", "freed"} {
			s.start(key, 10)
		}
		must(t, flow.Cancel(t.Context(), n, "canceled"))
		must(t, flow.Kill(t.Context(), n, "killed"))
		must(t, flow.Kill(t.Context(), n, "freed"))
		must(t, flow.Free(t.Context(), n, "freed"))
		s.deploy(s.Nodes(), flow.By(fn), task)
		s.Skip(time.Minute)
		m.wantTries(t)
		s.wantResult("canceled", 0, workflow.ErrCanceled)
	}, task)
}

func TestSlowPaceHoldsForTriesThatHaveQueuedBehindTheTasksLimit(t *testing.T) {
	const gap = 5 * time.Second
	var m meter
	single := process
	single.AtOnce = 1
	firstIsSlow := m.around(func(_ context.Context, _ typed.Run, item int) (int, error) {
		if item == 0 {
			time.Sleep(4*gap + time.Second)
		}
		return 1, nil
	})
	tell(t, 1, processesAll(workflow.Pace{PerSecond: 1 / gap.Seconds()}), func(t *testing.T, s story) {
		s.start("a", 5)
		s.wantResult("a", 5, nil)
		m.locked(func() {
			for i, later := range m.starts[1:] {
				if d := later.Sub(m.starts[i]); d < gap*9/10 {
					t.Errorf("two tries have begun within %v", d)
				}
			}
		})

		began := time.Now()
		s.start("skipped", 20)
		s.Skip(time.Hour)
		s.wantResult("skipped", 20, nil)
		if took := time.Since(began); took > 10*gap {
			t.Errorf("the simulation has not skipped the gaps, and has taken %v", took)
		}
	}, single.By(firstIsSlow))
}

// numbered is a codec whose encoding of a value differs each time, as that of gob does for a map.
type numbered struct{ calls *atomic.Int64 }

func (c numbered) Marshal(v any) ([]byte, error) { return json.Marshal([]any{c.calls.Add(1), v}) }

func (numbered) Unmarshal(data []byte, v any) error { return json.Unmarshal(data, &[]any{nil, v}) }

func TestItemsWhoseEncodingVariesRaiseAWarning(t *testing.T) {
	task := process
	task.Codec = numbered{new(atomic.Int64)}
	batch := func(w *workflow.Run, n int) (int, error) {
		return sumOf(workflow.Each(w, task, upTo(n), workflow.Pace{}))
	}
	tell(t, 1, batch, func(_ *testing.T, s story) {
		s.start("k", 4)
		s.wantResult("k", 6, nil)
		s.wantWarning("would get another run.ID after a restore")
	}, task.By(func(_ context.Context, _ typed.Run, item int) (int, error) { return item, nil }))
}
