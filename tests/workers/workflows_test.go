package workers

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

var (
	flow = workflow.Workflow[[]string, string]{Service: service, Name: "flow"}
	step = job{Service: service, Name: "step", Timeout: 5 * time.Second, Retry: typed.Retry{Tries: 2}}
	pay  = job{Service: service, Name: "pay", Timeout: 5 * time.Second, AtMostOnce: true}
)

func flows(fn func(*workflow.Run, []string) (string, error), parts ...workflow.Part) ringcore.Config {
	return ringcore.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service(service, append(parts, flow.By(fn))...)}}
}

func runFlow(t *testing.T, c *ringcoretest.Cluster, key string, args ...string) string {
	t.Helper()
	on := typed.Client(c.Client(client.Config{}))
	ringcoretest.Eventually(t, "the start", func() error { return flow.Start(t.Context(), on, key, args) })
	result, err := flow.Result(t.Context(), on, key)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// brief returns a result, or the kind of an error.
func brief(value string, err error) string {
	switch {
	case errors.Is(err, typed.ErrMayHaveRun):
		return "may have run"
	case errors.Is(err, errDeclined):
		return "declined"
	case err != nil:
		return "failed"
	}
	return value
}

func batch(w *workflow.Run, task job, items []string, pace workflow.Pace) (results []string) {
	outcomes, _ := workflow.Each(w, task, items, pace)
	for _, o := range outcomes {
		results = append(results, brief(o.Value, o.Err))
	}
	return results
}

func TestStepsAndBatchesEndAlikeOnNodesAndWorkers(t *testing.T) {
	fn := func(w *workflow.Run, items []string) (string, error) {
		all := [][]string{batch(w, step, items, workflow.Pace{}), batch(w, pay, items, workflow.Pace{}), nil, nil}
		for _, item := range items {
			all[2] = append(all[2], brief(workflow.Do(w, step, item).Wait()))
			all[3] = append(all[3], brief(workflow.Do(w, pay, item).Wait()))
		}
		return fmt.Sprintf("%q", all), nil
	}
	retried := []string{"a 1", "fail once 2", "failed", "declined", "failed"}
	once := []string{"a 1", "failed", "failed", "declined", "may have run"}
	check := func(t *testing.T, c *ringcoretest.Cluster) {
		got := runFlow(t, c, "k", "a", "fail once", "fail", "decline", "hang")
		if want := fmt.Sprintf("%q", [][]string{retried, once, retried, once}); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	ringcoretest.Simulate(t, 1, flows(fn, step.By(behaves), pay.By(behaves)), check)
	ringcoretest.Simulate(t, 1, flows(fn, step.Remote(), pay.Remote()), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Worker(worker.Config{}, step.By(behaves), pay.By(behaves))
		check(t, c)
	})
}

func TestStepsAndBatchesKeepTheirQueueAndPace(t *testing.T) {
	fn := func(w *workflow.Run, items []string) (string, error) {
		first := brief(workflow.Do(w, step.Queue("a"), "").Wait())
		return fmt.Sprint(first, slices.Compact(batch(w, step.Queue("b"), items, workflow.Pace{PerSecond: 2}))), nil
	}
	ringcoretest.Simulate(t, 3, flows(fn, step.Remote()), func(t *testing.T, c *ringcoretest.Cluster) {
		for _, queue := range []string{"a", "b", "c"} {
			c.Worker(worker.Config{Queues: []string{queue}}, step.By(func(_ context.Context, run typed.Run, args string) (string, error) {
				if args == "fail once" && run.Attempt == 1 {
					return "", errors.New("no luck")
				}
				return queue, nil
			}))
		}
		began := time.Now()
		got := runFlow(t, c, "k", append(make([]string, 10), "fail once")...)
		if took := time.Since(began); got != "a[b]" || took < 5*time.Second || took > 8*time.Second {
			t.Errorf("got %s after %v", got, took)
		}
	})
}

type gobCodec struct{}

func (gobCodec) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobCodec) Unmarshal(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func TestValuesTravelInTheTasksCodec(t *testing.T) {
	square := typed.Task[complex128, complex128]{Service: service, Name: "square", Codec: gobCodec{}}
	fn := func(w *workflow.Run, _ []string) (string, error) {
		result, err := workflow.Do(w, square, 2i).Wait()
		return fmt.Sprint(result), err
	}
	ringcoretest.Simulate(t, 1, flows(fn, square.Remote()), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Worker(worker.Config{}, square.By(func(_ context.Context, _ typed.Run, z complex128) (complex128, error) { return z * z, nil }))
		if got := runFlow(t, c, "k"); got != "(-4+0i)" {
			t.Error(got)
		}
	})
}

func TestSkipWaitsForWorkers(t *testing.T) {
	fn := func(w *workflow.Run, _ []string) (result string, err error) {
		for range 3 {
			result += brief(workflow.Do(w, step, "x").Wait())
			err = errors.Join(err, w.After(24*time.Hour).Err())
		}
		return result, err
	}
	ringcoretest.Simulate(t, 3, flows(fn, step.Remote()), func(t *testing.T, c *ringcoretest.Cluster) {
		var calls meter
		c.Worker(worker.Config{}, step.By(calls.takes(3*time.Second)))
		if err := flow.Start(t.Context(), c.Node(0), "k", nil); err != nil {
			t.Fatal(err)
		}
		c.Skip(73 * time.Hour)
		began := time.Now()
		got, err := flow.Result(t.Context(), c.Node(0), "k")
		if runs, _, _ := calls.read(); got != "xxx" || len(runs) != 3 || time.Since(began) > time.Second {
			t.Errorf("got %q, %v after %d calls and %v more", got, err, len(runs), time.Since(began))
		}
	})
}

func TestCrashAtEachStep(t *testing.T) {
	fn := func(w *workflow.Run, _ []string) (string, error) {
		return brief(workflow.Do(w, step, "a").Wait()) + " " + brief(workflow.Do(w, pay, "b").Wait()), nil
	}
	for _, place := range []string{"node", "worker"} {
		var steps, payments *meter
		paying := pay.By(func(ctx context.Context, run typed.Run, args string) (string, error) {
			return payments.takes(0)(ctx, run, args)
		})
		listed := map[string]typed.Method{"node": paying, "worker": pay.Remote()}[place]
		results := make(map[string]int)
		repeats := 0
		t.Run(place, func(t *testing.T) {
			ringcoretest.CrashAtEachStep(t, 3, flows(fn, step.Remote(), listed), func(t *testing.T, c *ringcoretest.Cluster) {
				steps, payments = new(meter), new(meter)
				c.Worker(worker.Config{}, step.By(steps.takes(0)), paying)
				results[runFlow(t, c, "k")]++
				if runs, _, _ := payments.read(); len(runs) > 1 {
					t.Errorf("paid %d times", len(runs))
				}
				runs, _, _ := steps.read()
				repeats += len(runs) - 1
			})
			if len(results) != 2 || results["a b"] == 0 || results["a may have run"] == 0 || repeats < 2 {
				t.Errorf("the results were %v, and the first step was repeated %d times", results, repeats)
			}
		})
	}
}
