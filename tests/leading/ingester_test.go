package leading

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

var (
	sample  = typed.Command[none, none]{Service: service, Name: "sample"}
	flush   = typed.Command[none, none]{Service: service, Name: "flush"}
	reopen  = typed.Command[none, none]{Service: service, Name: "reopen"}
	spoil   = typed.Command[none, none]{Service: service, Name: "spoil"}
	counted = typed.Query[none, int]{Service: service, Name: "counted"}

	counts typed.Records[int]
)

// ingester counts samples in memory, and stores them only when it resigns. Only commands use its fields.
type ingester struct {
	typed.Methods
	buffer   map[string]int // nil while samples are stored at once
	buffered *atomic.Int64  // by all vnodes
}

func ingesters(buffered *atomic.Int64) func() ringcore.Vnode {
	return func() ringcore.Vnode {
		v := &ingester{buffered: buffered}
		v.Methods = typed.Methods{
			sample.By(v.onSample), flush.By(v.onFlush),
			reopen.By(func(*ringcore.Tx, none) (none, error) {
				v.buffer = make(map[string]int)
				return none{}, nil
			}),
			spoil.By(func(tx *ringcore.Tx, _ none) (none, error) {
				return none{}, errors.Join(store(tx, string(tx.Key()), 1000), errors.New("spoiled"))
			}),
			counted.By(func(tx *ringcore.Tx, _ none) (int, error) {
				n, _, err := counts.Get(tx, tx.Key())
				return n, err
			}),
		}
		return v
	}
}

func store(tx *ringcore.Tx, key string, more int) error {
	n, _, err := counts.Get(tx, []byte(key))
	return errors.Join(err, counts.Put(tx, []byte(key), n+more))
}

func (v *ingester) onSample(tx *ringcore.Tx, _ none) (none, error) {
	if v.buffer == nil {
		return none{}, store(tx, string(tx.Key()), 1)
	}
	v.buffer[string(tx.Key())]++
	v.buffered.Add(1)
	return none{}, nil
}

func (v *ingester) onFlush(tx *ringcore.Tx, _ none) (_ none, err error) {
	for key, n := range v.buffer {
		err = errors.Join(err, store(tx, key, n))
	}
	v.buffer = nil
	return none{}, err
}

func (v *ingester) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	if _, err := reopen.Do(ctx, lead, string(lead.Key()), none{}); err != nil {
		return err
	}
	<-lead.Resigning()
	time.Sleep(200 * time.Millisecond)
	_, err := flush.Do(ctx, lead, string(lead.Key()), none{})
	return err
}

const series = 48

// feed sends samples until stop is called, which returns how many each series has got.
func feed(t *testing.T, on typed.Caller) (stop func() (acked [series]int)) {
	var acked [series]int
	var stopped atomic.Bool
	var feeder sync.WaitGroup
	feeder.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			if _, err := sample.Do(t.Context(), on, fmt.Sprint(i%series), none{}); err != nil {
				t.Errorf("sample: %v", err)
				return
			}
			acked[i%series]++
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() [series]int {
		stopped.Store(true)
		feeder.Wait()
		return acked
	}
}

func wantCounted(t *testing.T, on typed.Caller, acked [series]int) {
	t.Helper()
	for i, want := range acked {
		if got, err := counted.Do(t.Context(), on, fmt.Sprint(i), none{}); got != want {
			t.Errorf("series %d has %d of %d samples: %v", i, got, want, err)
		}
	}
}

func TestBuffersSurvivePlannedChanges(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		var buffered atomic.Int64
		testcluster.Simulate(t, 3, config(replicas, ingesters(&buffered)), func(t *testing.T, c *testcluster.Cluster) {
			on := typed.Client(c.Client(client.Config{}))
			stop := feed(t, on)
			for _, change := range []func(){
				func() { c.Join() },
				func() { c.Leave(c.Node(0)) },
				func() { c.Resize(16) },
				func() { c.Must(c.Node(0).Admin().Drain(t.Context(), true)) },
				func() { c.Must(c.Node(0).Admin().Drain(t.Context(), false)) },
			} {
				time.Sleep(2 * time.Second)
				change()
				c.Settle()
			}
			time.Sleep(2 * time.Second)
			var acked [series]int
			if replicas == 1 { // its calls would fail during a restart
				acked = stop()
			}
			for _, n := range c.Nodes() {
				c.Must(n.Shutdown(t.Context(), nil))
				c.Restart(n)
				c.Settle()
			}
			if replicas > 1 {
				acked = stop()
			}
			c.SwitchOver()
			wantCounted(t, c.Node(0), acked)
			if buffered.Load() < 500 {
				t.Errorf("only %d samples were kept in memory", buffered.Load())
			}
		})
	})
}

func TestReplacedVnodeGetsItsOwnWhileLeading(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		var buffered atomic.Int64
		testcluster.Simulate(t, 3, config(replicas, ingesters(&buffered)), func(t *testing.T, c *testcluster.Cluster) {
			time.Sleep(3 * time.Second)
			_, err := spoil.Do(t.Context(), c.Node(0), "0", none{})
			c.WantError(err, "spoiled")
			time.Sleep(time.Second)
			do(t, c.Node(0), sample, "0")
			if buffered.Load() != 1 {
				t.Error("the new vnode has no buffer")
			}
		})
	})
}

func do[R any](t *testing.T, on typed.Caller, command typed.Command[none, R], key string) R {
	t.Helper()
	reply, err := command.Do(t.Context(), on, key, none{})
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

func podConfig(replicas int) node.Config {
	cfg := config(replicas, ingesters(new(atomic.Int64)))
	cfg.Storage = "memory"
	cfg.LeaveOnStop = true
	return cfg
}

func TestPodsWithoutDisksAreReplaced(t *testing.T) {
	for name, surges := range map[string]bool{"new one first": true, "old one first": false} {
		t.Run(name, func(t *testing.T) {
			withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
				testcluster.Simulate(t, 3, podConfig(replicas), func(t *testing.T, c *testcluster.Cluster) {
					on := typed.Client(c.Client(client.Config{}))
					stop := feed(t, on)
					for _, old := range c.Nodes() {
						time.Sleep(2 * time.Second)
						if surges {
							c.Join()
						}
						c.Must(old.Shutdown(t.Context(), nil))
						if !surges {
							c.Join()
						}
					}
					c.Settle()
					c.AwaitHealthy()
					acked := stop()
					for _, n := range c.Nodes() {
						c.Must(n.Resign(t.Context()))
					}
					wantCounted(t, on, acked)
				})
			})
		})
	}
}

func TestNodeThatCannotLeaveStops(t *testing.T) {
	testcluster.Simulate(t, 3, podConfig(3), func(t *testing.T, c *testcluster.Cluster) {
		cut, second := c.Node(0), c.Node(1)
		c.Isolate(cut)
		time.Sleep(5 * time.Second)
		began := time.Now()
		c.WantError(cut.Shutdown(t.Context(), nil), "without leaving", "no majority", "force-remove n1")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the stop has taken %v", took)
		}
		time.Sleep(time.Minute)
		if members := len(second.Parts().Meta.State().Others("")); members != 3 {
			t.Errorf("the cluster has %d members", members)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		c.WantError(second.Shutdown(ctx, nil), "without leaving")
		if ctx.Err() != nil {
			t.Error("the stop has outlasted its context")
		}
	})
}

func TestWholeClusterWithLeaveOnStopStops(t *testing.T) {
	testcluster.Simulate(t, 3, podConfig(3), func(t *testing.T, c *testcluster.Cluster) {
		began := time.Now()
		var stops sync.WaitGroup
		for _, n := range c.Nodes() {
			stops.Go(func() { c.Logf("%s: %v", n.Name(), n.Shutdown(t.Context(), nil)) })
		}
		stops.Wait()
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the stop has taken %v", took)
		}
	})
}
