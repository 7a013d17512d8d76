package overload

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// These stories begin queries just before the pause of a resize, and then disturb them or have them hang.

// resizeSteps holds what a story does at the steps of a resize. The resize waits for it.
type resizeSteps struct{ byPoint sync.Map }

// at has do called once, when the first node reaches p.
func (s *resizeSteps) at(p wire.Failpoint, do func()) {
	s.byPoint.Store(p, do)
}

func (s *resizeSteps) install(spec *testcluster.Spec) {
	spec.Failpoint = func(p wire.Failpoint) error {
		if do, due := s.byPoint.LoadAndDelete(p); due {
			do.(func())()
			time.Sleep(50 * time.Millisecond) // for the calls that it has begun
		}
		return nil
	}
}

// beginResize returns when the resize is about to pause the ring, and gives the story a moment before it does.
func (s *resizeSteps) beginResize(c *testcluster.Cluster) {
	near, begun := make(chan struct{}), make(chan struct{})
	s.at(wire.ResizeDrained, func() {
		<-begun
		close(near)
	})
	c.BeginResize(16)
	close(begun)
	<-near
}

func TestTypedQueriesInTheOldFilesSurviveWhatFollowsAResize(t *testing.T) {
	set := typed.Command[string, bool]{Service: "notes", Name: "set"}
	get := typed.Query[time.Duration, string]{Service: "notes", Name: "get"}
	svc := typed.Service("notes",
		set.By(func(tx *ringcore.Tx, value string) (bool, error) {
			tx.Put(tx.Key(), []byte(value))
			return true, nil
		}),
		get.By(func(tx *ringcore.Tx, wait time.Duration) (string, error) {
			time.Sleep(wait)
			value, _ := tx.Get(tx.Key())
			return string(value), nil
		}))
	const once, twice = 4500 * time.Millisecond, 15 * time.Second
	for name, story := range map[string]struct {
		storage string
		then    func(*testcluster.Cluster)
		within  time.Duration
	}{
		"nothing, in memory": {"memory", func(*testcluster.Cluster) {}, once},
		"a second resize":    {"", func(c *testcluster.Cluster) { c.Settle(); c.Resize(32) }, once},
		"a join":             {"", func(c *testcluster.Cluster) { c.Join() }, twice},
		"a stop":             {"", func(c *testcluster.Cluster) { c.Stop(c.Node(1)) }, twice},
		"a crash":            {"", func(c *testcluster.Cluster) { n := c.Node(1); c.Crash(n); c.Restart(n) }, twice},
	} {
		t.Run(name, func(t *testing.T) {
			var steps resizeSteps
			cfg := node.Config{WithoutKV: true, Partitions: 8, Storage: story.storage, Services: []ringcore.Service{svc}}
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
				const keys = 20
				d := newDesks(t, c)
				d.timeout = 30 * time.Second
				doors := []typed.Caller{c.Node(0), typed.Client(c.Client(client.Config{Timeout: d.timeout}))}
				for i := range keys {
					_, err := set.Do(t.Context(), doors[i%2], testcluster.Key(i), fmt.Sprint(i))
					c.Must(err)
				}
				steps.beginResize(c)
				began := time.Now()
				queries := d.send(keys, 0, func(ctx context.Context, i int) error {
					value, err := get.Do(ctx, doors[i%2], testcluster.Key(i), 4*time.Second)
					if err == nil && value != fmt.Sprint(i) {
						return fmt.Errorf("key %d holds %q", i, value)
					}
					return err
				})
				c.AwaitResize(16)
				if took := time.Since(began); took > time.Second {
					t.Errorf("the switch has taken %v", took)
				}
				story.then(c)
				d.calls.Wait()
				queries.wantAll(t, "the queries", story.within)
			}, steps.install)
		})
	}
}

func withSteps(t *testing.T, s scripted, story func(*testing.T, *desks, *resizeSteps)) {
	var steps resizeSteps
	cfg := node.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{testcluster.Service("script", 1, s)}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, newDesks(t, c), &steps) }, steps.install)
}

func readRange(tx *ringcore.Tx) {
	for range tx.Map("m").Descend(nil, nil) {
		break
	}
}

func TestResizeGivesUpItsBallotForASlowRange(t *testing.T) {
	for name, before := range map[string]time.Duration{"early": 0, "late": 30 * time.Millisecond} {
		s := scripted{
			"touch": func(*ringcore.Tx) error { return nil },
			"range": func(tx *ringcore.Tx) error {
				time.Sleep(before)
				readRange(tx)
				time.Sleep(4 * time.Second)
				return nil
			},
		}
		t.Run(name, func(t *testing.T) {
			withSteps(t, s, func(t *testing.T, d *desks, steps *resizeSteps) {
				elsewhere := d.keysOf(5, 1)[0]
				d.Must(d.command(t.Context(), "touch", d.keys[0]))
				steps.beginResize(d.Cluster)
				query := d.send(1, 0, func(ctx context.Context, _ int) error { return d.query(ctx, "range", d.keys[0]) })
				commands := d.send(50, 100*time.Millisecond, func(ctx context.Context, _ int) error { return d.command(ctx, "touch", elsewhere) })
				d.AwaitResize(16)
				d.calls.Wait()
				query.wantAll(t, "the query", d.timeout)
				commands.wantAll(t, "the commands of another partition", 1600*time.Millisecond)
			})
		})
	}
}

func TestNodeStopsAlthoughAQueryHangsInTheOldFiles(t *testing.T) {
	for name, point := range map[string]wire.Failpoint{"before": wire.ResizeSwitch, "after": wire.ResizeSwitched} {
		t.Run("its range comes "+name+" the switch", func(t *testing.T) {
			var proceed, over chan struct{}
			s := scripted{"hang": func(tx *ringcore.Tx) error {
				<-proceed
				readRange(tx)
				<-over
				return nil
			}}
			withSteps(t, s, func(t *testing.T, d *desks, steps *resizeSteps) {
				proceed, over = make(chan struct{}), make(chan struct{})
				defer close(over)
				steps.at(point, func() { close(proceed) })
				steps.beginResize(d.Cluster)
				d.sendQueries(2, 0, "hang")
				d.AwaitResize(16)
				began := time.Now()
				d.Stop(d.Node(0))
				if took := time.Since(began); took > 16*time.Second { // 5 s of waiting for the worker, and a handler's grace
					t.Errorf("the stop has taken %v", took)
				}
				d.calls.Wait()
			})
		})
	}
}

func TestWorkerGoesOnAfterTheQueryThatStoppedItFails(t *testing.T) {
	for _, how := range []string{"panics", "hangs"} {
		t.Run(how, func(t *testing.T) {
			var over chan struct{}
			s := scripted{
				"touch": func(*ringcore.Tx) error { return nil },
				"range": func(tx *ringcore.Tx) error {
					time.Sleep(time.Second)
					readRange(tx)
					if how == "panics" {
						panic("a mistake")
					}
					<-over
					return nil
				},
			}
			withScript(t, 1, s, func(t *testing.T, d *desks) {
				over = make(chan struct{})
				defer close(over)
				d.sendQueries(3, 0, "range")
				d.calls.Wait()
				if how == "hangs" {
					time.Sleep(2 * time.Minute) // it is abandoned
				}
				commands := d.sendTouches(3, 0)
				d.calls.Wait()
				commands.wantAll(t, "the commands", time.Second)
			})
		})
	}
}
