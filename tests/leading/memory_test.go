package leading

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

const otherService = "other"

var (
	nap      = typed.Command[time.Duration, none]{Service: service, Name: "nap"}
	touch    = typed.Command[time.Duration, none]{Service: service, Name: "touch"} // writes, and then sleeps
	explode  = typed.Command[none, none]{Service: service, Name: "explode"}
	saveHuge = typed.Command[none, none]{Service: service, Name: "huge"}
)

// withMistakes adds the commands of careless callers to an ingester.
func withMistakes(v *ingester) *ingester {
	v.Methods = append(v.Methods,
		nap.By(func(_ *ringcore.Tx, d time.Duration) (none, error) {
			time.Sleep(d)
			return none{}, nil
		}),
		touch.By(func(tx *ringcore.Tx, d time.Duration) (none, error) {
			err := store(tx, string(tx.Key()), 1)
			time.Sleep(d)
			return none{}, err
		}),
		explode.By(func(*ringcore.Tx, none) (none, error) { panic("out of range") }),
		saveHuge.By(func(tx *ringcore.Tx, _ none) (none, error) {
			for i := range 24 {
				tx.Put(fmt.Append(nil, tx.Key(), i), make([]byte, 512<<10))
			}
			return none{}, nil
		}),
	)
	return v
}

// buffers is a cluster of ingesters, and what they have acknowledged.
type buffers struct {
	*testcluster.Cluster
	t        *testing.T
	buffered atomic.Int64
	acked    [series]int
}

// simulateBuffers runs a story in which each partition holds samples only in memory.
func simulateBuffers(t *testing.T, nodes int, cfg node.Config, story func(*buffers)) {
	b := new(buffers)
	cfg.Partitions = 16
	cfg.WithoutKV = true
	cfg.Services = append(services(0, func() ringcore.Vnode { return withMistakes(ingesters(&b.buffered)().(*ingester)) }),
		testcluster.Service(otherService, min(2, cmp.Or(cfg.Replicas, 2)), testcluster.Register{}))
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		b.Cluster = c
		b.t = t
		time.Sleep(5 * time.Second)
		b.fill()
		story(b)
	})
}

// fill sends a sample of each series, and checks that all are buffered.
func (b *buffers) fill() {
	b.t.Helper()
	before := b.buffered.Load()
	for i := range series {
		do(b.t, b.Node(0), sample, fmt.Sprint(i))
		b.acked[i]++
	}
	if got := b.buffered.Load() - before; got != series {
		b.t.Fatalf("%d of %d samples were buffered", got, series)
	}
}

// wantNoLoss checks that the work goes on, has all calls save, and counts the samples.
func (b *buffers) wantNoLoss() {
	b.t.Helper()
	b.Settle()
	time.Sleep(8 * time.Second) // leaders hand back
	b.fill()
	for _, n := range b.Nodes() {
		b.Must(n.Resign(b.t.Context()))
	}
	wantCounted(b.t, b.Node(0), b.acked)
	if lost := lossesOf(b.Cluster, `\w+`); lost > 0 {
		b.t.Errorf("%d losses were counted", lost)
	}
	if warnings := b.Warnings(); len(warnings) > 0 {
		b.t.Errorf("the services warn: %q", warnings)
	}
}

// lossesOf sums the nodes' counts of the causes that match a regular expression.
func lossesOf(c *testcluster.Cluster, cause string) (sum int) {
	line := regexp.MustCompile(`ringcore_memory_losses_total\{cause="` + cause + `",service="svc"\} (\d+)`)
	for _, n := range c.Nodes() {
		_, metrics := c.Request(n, http.MethodGet, "/metrics", "")
		for _, match := range line.FindAllStringSubmatch(metrics, -1) {
			count, _ := strconv.Atoi(match[1])
			sum += count
		}
	}
	return sum
}

// wantReport checks that so many losses were counted and logged, all with one cause.
func wantReport(t *testing.T, c *testcluster.Cluster, cause string, want int, words ...string) {
	t.Helper()
	time.Sleep(time.Second)
	if got, all := lossesOf(c, cause), lossesOf(c, `\w+`); got != want || all != want {
		t.Errorf("%d losses have the cause %s, and %d any; want %d", got, cause, all, want)
	}
	var logs []string
	for _, n := range c.Nodes() {
		_, log := c.Request(n, http.MethodGet, "/v1/nodes/"+n.Name()+"/log", "")
		logs = append(logs, log)
	}
	c.Must(testcluster.Mentions(strings.Join(logs, "\n"), append(words, "only in memory is lost", cause)...))
}

func impatiently(t *testing.T, patience time.Duration, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := call(ctx); err == nil {
		t.Error("the call has met its deadline")
	}
}

func (b *buffers) pause(paused bool) {
	_, err := b.Node(0).Admin().(admin.ServiceBrake).SetPaused(b.t.Context(), service, paused)
	b.Must(err)
}

func (b *buffers) shutDown(n *node.Node) { b.Must(n.Shutdown(b.t.Context(), nil)) }

func (b *buffers) restartEach() {
	for _, n := range b.Nodes() {
		b.shutDown(n)
		time.Sleep(3 * time.Second) // the others notice
		b.Restart(n)
		b.Settle()
		b.AwaitHealthy()
	}
}

func purge(t *testing.T, c *testcluster.Cluster, key string) {
	t.Helper()
	if resp, body := c.Request(c.Node(0), http.MethodDelete, "/v1/state/svc?key="+key, ""); resp.StatusCode >= 300 {
		t.Errorf("purge: %s %s", resp.Status, body)
	}
}

func TestLateCommandWithoutWritesKeepsTheMemory(t *testing.T) {
	for _, x := range []struct{ takes, patience time.Duration }{
		{15 * time.Millisecond, 5 * time.Millisecond},
		{1500 * time.Millisecond, time.Second},
		{4 * time.Second, 100 * time.Millisecond},
	} {
		t.Run(x.takes.String(), func(t *testing.T) {
			withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
				simulateBuffers(t, 3, node.Config{Replicas: replicas}, func(b *buffers) {
					impatiently(b.t, x.patience, func(ctx context.Context) error {
						_, err := nap.Do(ctx, b.Node(0), "0", x.takes)
						return err
					})
					if _, err := sample.Do(b.t.Context(), b.Node(1), "0", none{}); err == nil { // it waits behind the nap
						b.acked[0]++
					}
					time.Sleep(x.takes)
					impatiently(b.t, x.patience, func(ctx context.Context) (failure error) {
						calls := []typed.Keyed[time.Duration]{{Key: "1", Args: x.takes}, {Key: "1"}}
						nap.DoAll(ctx, b.Node(0), calls, func(_ int, _ none, err error) { failure = errors.Join(failure, err) })
						return failure
					})
					b.wantNoLoss()
				})
			})
		})
	}
}

// limiter has no WhileLeading. It allows each key one call.
type limiter struct {
	typed.Methods
	spent map[string]bool
}

func TestRateLimiterInMemoryForgetsNothingAtTimeouts(t *testing.T) {
	take := typed.Command[time.Duration, bool]{Service: service, Name: "take"}
	newLimiter := func() ringcore.Vnode {
		v := &limiter{spent: make(map[string]bool)}
		v.Methods = typed.Methods{take.By(func(tx *ringcore.Tx, stall time.Duration) (allowed bool, _ error) {
			time.Sleep(stall)
			allowed = !v.spent[string(tx.Key())]
			v.spent[string(tx.Key())] = true
			return allowed, nil
		})}
		return v
	}
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		testcluster.Simulate(t, 3, config(replicas, newLimiter), func(t *testing.T, c *testcluster.Cluster) {
			time.Sleep(5 * time.Second)
			allowed := func() (count int) {
				for user := range 200 {
					ok, err := take.Do(t.Context(), c.Node(user%3), fmt.Sprint(user), 0)
					c.Must(err)
					if ok {
						count++
					}
				}
				return count
			}
			allowed()
			for user := range 30 {
				impatiently(t, 20*time.Millisecond, func(ctx context.Context) error {
					_, err := take.Do(ctx, c.Node(0), fmt.Sprint("hasty", user), 30*time.Millisecond)
					return err
				})
			}
			if forgotten := allowed(); forgotten > 0 {
				t.Errorf("%d of 200 exhausted limits were forgotten", forgotten)
			}
		})
	})
}

func TestMemoryIsSavedBeforePlannedEvents(t *testing.T) {
	setReplicas := func(service string, counts ...int) func(*buffers) {
		return func(b *buffers) {
			for _, n := range counts {
				b.Change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: &n, Commit: true})
				b.Settle()
				time.Sleep(8 * time.Second)
				b.fill()
			}
		}
	}
	for name, x := range map[string]struct {
		nodes int
		cfg   node.Config
		event func(*buffers)
	}{
		"a pause around a rolling restart": {3, node.Config{}, func(b *buffers) {
			b.pause(true)
			b.restartEach()
			b.pause(false)
		}},
		"replicas of another service":       {3, node.Config{Replicas: 3}, setReplicas(otherService, 3, 2)},
		"replicas of the service":           {3, node.Config{}, setReplicas(service, 2, 1, 3, 1)},
		"from five replicas to three":       {5, node.Config{Replicas: 5}, setReplicas(service, 3)},
		"the cluster's replicas from one":   {3, node.Config{Replicas: 1}, setReplicas("", 3, 1, 2)},
		"restarts without disks":            {3, node.Config{Storage: "memory"}, (*buffers).restartEach},
		"restarts with two replicas":        {3, node.Config{Replicas: 2}, (*buffers).restartEach},
		"force-remove of a long dead node":  {4, node.Config{}, forceRemove(true)},
		"force-remove in a plan":            {4, node.Config{}, forceRemove(false)},
		"stops host by host":                {3, node.Config{}, stopAll(func(b *buffers) { stopInTurn(b, b.shutDown) })},
		"stops without a drain":             {3, node.Config{}, stopAll(func(b *buffers) { stopInTurn(b, b.Stop) })},
		"drains and closes":                 {3, node.Config{}, stopAll(func(b *buffers) { stopInTurn(b, b.drainAndClose) })},
		"two of three nodes stop at a time": {3, node.Config{}, stopAll(stopTwoAtOnce)},
		"the purge of another key": {3, node.Config{}, func(b *buffers) {
			_, err := touch.Do(b.t.Context(), b.Node(0), "spare", 0)
			b.Must(err)
			purge(b.t, b.Cluster, "spare")
		}},
		"the purge of a key that is only in memory": {3, node.Config{}, func(b *buffers) {
			purge(b.t, b.Cluster, "7")
			b.acked[7] = 0
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulateBuffers(t, x.nodes, x.cfg, func(b *buffers) {
				x.event(b)
				b.wantNoLoss()
			})
		})
	}
}

func forceRemove(atOnce bool) func(*buffers) {
	return func(b *buffers) {
		dead := b.Node(3)
		b.shutDown(dead)
		b.Forget(dead)
		time.Sleep(time.Minute)
		b.fill()
		req := admin.ChangeRequest{Kind: "force-remove", Node: dead.Name(), Stopped: new(true), Commit: atOnce}
		hash, err := b.Node(0).Admin().Change(b.t.Context(), req)
		b.Must(err)
		if !atOnce {
			b.Must(b.Node(0).Admin().CommitPlan(b.t.Context(), hash))
		}
	}
}

// stopAll returns an event that stops all nodes in some way, and starts them again.
func stopAll(stop func(*buffers)) func(*buffers) {
	return func(b *buffers) {
		nodes := b.Nodes()
		stop(b)
		var starts sync.WaitGroup
		for _, n := range nodes {
			starts.Go(func() { b.Restart(n) })
		}
		starts.Wait()
	}
}

func stopInTurn(b *buffers, stop func(*node.Node)) {
	for _, n := range b.Nodes() {
		stop(n)
		time.Sleep(3 * time.Second)
	}
}

func (b *buffers) drainAndClose(n *node.Node) {
	b.Logf("drain: %v", n.Admin().Drain(b.t.Context(), true)) // the last nodes have no majority for that
	b.Must(n.Close())
}

func stopTwoAtOnce(b *buffers) {
	nodes := b.Nodes()
	var stops sync.WaitGroup
	for _, n := range nodes[:2] {
		stops.Go(func() { b.Must(b.TryStop(n)) })
	}
	stops.Wait()
	time.Sleep(3 * time.Second)
	b.Stop(nodes[2])
}

func TestWorkGoesOnWithOneOfFiveReplicasDead(t *testing.T) {
	simulateBuffers(t, 5, node.Config{Replicas: 5, Storage: "memory"}, func(b *buffers) {
		dead, restarted := b.Node(4), b.Node(3)
		b.shutDown(dead)
		b.Stop(dead)
		b.shutDown(restarted)
		b.Restart(restarted) // it cannot recover its logs without the dead one
		time.Sleep(10 * time.Second)
		for range 60 {
			b.fill()
			time.Sleep(time.Second)
		}
		b.Restart(dead)
		b.AwaitHealthy()
		b.wantNoLoss()
	})
}

func TestDrainOfANeededNodeStopsNoWork(t *testing.T) {
	simulateBuffers(t, 3, node.Config{Replicas: 2}, func(b *buffers) {
		b.Must(b.Node(2).Admin().Drain(b.t.Context(), true))
		time.Sleep(time.Minute)
		b.wantNoLoss()
	})
}

func TestLossIsReportedWithItsCause(t *testing.T) {
	for cause, x := range map[string]struct {
		word  string
		event func(*buffers)
	}{
		"failed_command": {"spoiled", func(b *buffers) { _, _ = spoil.Do(b.t.Context(), b.Node(0), "0", none{}) }},
		"panic":          {"panicked", func(b *buffers) { _, _ = explode.Do(b.t.Context(), b.Node(0), "0", none{}) }},
		"late_command": {"deadline", func(b *buffers) {
			impatiently(b.t, 50*time.Millisecond, func(ctx context.Context) error {
				_, err := touch.Do(ctx, b.Node(0), "0", 60*time.Millisecond)
				return err
			})
		}},
	} {
		t.Run(cause, func(t *testing.T) {
			simulateBuffers(t, 3, node.Config{}, func(b *buffers) {
				x.event(b)
				wantReport(b.t, b.Cluster, cause, 1, x.word)
				awaitWarning(b.Cluster, "may be lost", x.word)
			})
		})
	}
}

func TestWrongBucketIsReported(t *testing.T) {
	simulateBuffers(t, 3, node.Config{}, func(b *buffers) {
		mistaken := touch
		mistaken.Bucket = "wrong"
		ring := b.Node(0).Parts().Meta.Ring()
		key := "spare"
		for i := 0; ring.Locate("", []byte(key)) != ring.Locate(mistaken.Bucket, []byte(key)); i++ {
			key = fmt.Sprint("spare", i)
		}
		_, err := touch.Do(b.t.Context(), b.Node(0), key, 0)
		b.Must(err)
		_, err = mistaken.Do(b.t.Context(), b.Node(0), key, 0)
		b.WantError(err, "another bucket")
		wantReport(b.t, b.Cluster, "failed_command", 1, "another bucket", key)
	})
}

func TestScraperThatFailsOverIsCountedAndRaisesNoWarning(t *testing.T) {
	v := faulty{work: func(ctx context.Context, _ *ringcore.Leadership) error {
		<-ctx.Done()
		return fmt.Errorf("poll: %w", ctx.Err())
	}}
	cfg := config(3, func() ringcore.Vnode { return v })
	cfg.TaskGrace = -1 // the cluster forms without warnings
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		time.Sleep(10 * time.Second)
		c.Isolate(c.Node(0))
		time.Sleep(10 * time.Second)
		if lossesOf(c, "leader_change") == 0 || len(c.Warnings()) > 0 {
			t.Errorf("%d losses were counted, and the services warn: %q", lossesOf(c, "leader_change"), c.Warnings())
		}
	})
}

// lastWords is an ingester whose WhileLeading does something else when it resigns.
type lastWords struct {
	*ingester
	save func(context.Context, *ringcore.Leadership) error
}

func (v lastWords) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	<-lead.Resigning()
	return v.save(ctx, lead)
}

// simulateLastWords runs a story in a cluster in which save is called from then on.
func simulateLastWords(t *testing.T, nodes int, save func(context.Context, *ringcore.Leadership) error, story func(*testing.T, *testcluster.Cluster)) {
	var formed atomic.Bool
	cfg := config(3, func() ringcore.Vnode {
		return lastWords{withMistakes(ingesters(new(atomic.Int64))().(*ingester)), func(ctx context.Context, lead *ringcore.Leadership) error {
			if !formed.Load() {
				return nil
			}
			return save(ctx, lead)
		}}
	})
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		time.Sleep(10 * time.Second)
		formed.Store(true)
		defer formed.Store(false)
		story(t, c)
	})
}

func TestShutdownReturnsAFailedSave(t *testing.T) {
	for want, save := range map[string]func(context.Context, *ringcore.Leadership) error{
		"bucket is gone": func(context.Context, *ringcore.Leadership) error { return errors.New("the bucket is gone") },
		"split it": func(ctx context.Context, lead *ringcore.Leadership) error {
			if lead.Partition() > 2 {
				return nil
			}
			_, err := saveHuge.Do(ctx, lead, string(lead.Key()), none{})
			return err
		},
	} {
		t.Run(want, func(t *testing.T) {
			simulateLastWords(t, 3, save, func(t *testing.T, c *testcluster.Cluster) {
				leader := c.SettledLeaderOf(service, "", keyOf(c, 0))
				c.WantError(leader.Shutdown(t.Context(), nil), "has failed while it resigned", want)
				c.Must(testcluster.Mentions(c.Warnings(), "may be lost", want))
			})
		})
	}
}

func keyOf(c *testcluster.Cluster, p ringcore.Partition) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(i); c.Node(0).Parts().Meta.Ring().Locate("", []byte(key)) == p {
			return key
		}
	}
}

func TestInterruptedSaveWarnsThoughItReturnsNil(t *testing.T) {
	save := func(ctx context.Context, lead *ringcore.Leadership) error {
		if lead.Partition() == 0 {
			_, _ = spoil.Do(ctx, lead, string(lead.Key()), none{})
		}
		return nil
	}
	simulateLastWords(t, 1, save, func(t *testing.T, c *testcluster.Cluster) {
		c.Must(c.Node(0).Admin().Drain(t.Context(), true))
		awaitWarning(c, "may be lost", "spoiled")
		wantReport(t, c, "failed_command", 1)
	})
}

func TestFunctionThatIgnoresResigningDelaysCommandsBriefly(t *testing.T) {
	var running atomic.Int32
	ignore := func(ctx context.Context, _ *ringcore.Leadership) error {
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return ctx.Err()
	}
	simulateLastWords(t, 4, ignore, func(t *testing.T, c *testcluster.Cluster) {
		within := func(what string, limit time.Duration, event func()) {
			began := time.Now()
			event()
			if took := time.Since(began); took > limit {
				t.Errorf("%s has taken %v", what, took)
			}
		}
		_, err := touch.Do(t.Context(), c.Node(0), "spare", 0)
		c.Must(err)
		within("a purge", 4*time.Second, func() { purge(t, c, "spare") })
		wantReport(t, c, "purge", 1)

		for _, paused := range []bool{true, false} {
			_, err = c.Node(0).Admin().(admin.ServiceBrake).SetPaused(t.Context(), service, paused)
			c.Must(err)
			time.Sleep(4 * time.Second)
			if running.Load() > 0 {
				t.Errorf("%d calls have outlasted a pause", running.Load())
			}
		}
		wantReport(t, c, "purge", 1) // the vnodes have kept their memory

		dead := c.Node(3)
		c.Kill(dead)
		time.Sleep(time.Minute)
		c.Pause(c.Node(2)) // it seems to be up, and is silent
		within("force-remove", 9*time.Second, func() {
			req := admin.ChangeRequest{Kind: "force-remove", Node: dead.Name(), Stopped: new(true), Commit: true, AcceptLoss: true}
			_, err := c.Node(0).Admin().Change(t.Context(), req)
			c.Must(err)
		})
		c.Resume(c.Node(2))
		c.Settle()
		if err := c.Node(0).Shutdown(t.Context(), nil); err != nil {
			t.Errorf("Shutdown has returned %v", err)
		}
	})
}

// The leaver merges its records into the leader, which has the writes of the last 100 ms only in its log. Commands that write must
// be under way for that to show, since simulated transfers take longer than that after the last save.
func TestReplacementsWithoutDisksInterruptNoCall(t *testing.T) {
	var interrupted atomic.Int32
	cfg := podConfig(3)
	cfg.Partitions = 16
	cfg.Services = services(3, func() ringcore.Vnode {
		return lastWords{withMistakes(ingesters(new(atomic.Int64))().(*ingester)), func(ctx context.Context, _ *ringcore.Leadership) error {
			if ctx.Err() != nil {
				interrupted.Add(1)
			}
			return nil
		}}
	})
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		for range 6 {
			time.Sleep(2 * time.Second)
			var left atomic.Bool
			var writer sync.WaitGroup
			writer.Go(func() {
				for i := 0; !left.Load(); i++ {
					if _, err := touch.Do(t.Context(), on, fmt.Sprint("spare", i), 0); err != nil {
						t.Errorf("touch: %v", err)
					}
					time.Sleep(2 * time.Millisecond)
				}
			})
			c.Must(c.Node(0).Shutdown(t.Context(), nil))
			left.Store(true)
			writer.Wait()
			c.Join()
			c.Settle()
		}
		if interrupted.Load() > 0 {
			t.Errorf("%d calls were interrupted", interrupted.Load())
		}
	})
}

func TestJoinDropsNoMemoryUnasked(t *testing.T) {
	testcluster.Simulate(t, 1, config(3, ingesters(new(atomic.Int64))), func(t *testing.T, c *testcluster.Cluster) {
		lone := c.Join(testcluster.Alone)
		time.Sleep(time.Second)
		do(t, lone, sample, "0")
		c.WantError(lone.Join(t.Context(), c.Node(0).Info().Addr, false), "which would be lost")
		wantCounted(t, lone, [series]int{1})
	})
}

func saveSlowly(ctx context.Context, _ *ringcore.Leadership) error {
	system.Sleep(ctx, 15*time.Second)
	return ctx.Err()
}

func TestSlowSaveHasItsWholeGraceAtAStop(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *testcluster.Cluster){
		"of a needed node": func(t *testing.T, c *testcluster.Cluster) {
			c.Stop(c.Node(2))
			time.Sleep(5 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
			defer cancel()
			c.Must(c.Node(1).Shutdown(ctx, nil))
		},
		"during which the service is paused": func(t *testing.T, c *testcluster.Cluster) {
			var stopping sync.WaitGroup
			stopping.Go(func() { c.Must(c.Node(0).Shutdown(t.Context(), nil)) })
			time.Sleep(13 * time.Second)
			_, err := c.Node(1).Admin().(admin.ServiceBrake).SetPaused(t.Context(), service, true)
			c.Must(err)
			stopping.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateLastWords(t, 3, saveSlowly, func(t *testing.T, c *testcluster.Cluster) {
				stop(t, c)
				time.Sleep(time.Second)
				for _, warning := range c.Warnings() {
					if strings.Contains(warning, " on n1 ") { // the pause gives the calls on other nodes only 3 s
						t.Error(warning)
					}
				}
			})
		})
	}
}

func TestShutdownIgnoresTheEndOfAFunctionsOwnContext(t *testing.T) {
	canceled := func(context.Context, *ringcore.Leadership) error { return fmt.Errorf("poll: %w", context.Canceled) }
	simulateLastWords(t, 1, canceled, func(t *testing.T, c *testcluster.Cluster) { c.Must(c.Node(0).Shutdown(t.Context(), nil)) })
}
