package failures

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// On this volume a flush takes seconds, and the cluster sustains about that many puts a second.
var volume = sim.Capacity{Operations: 200}

const sustainable = 150

func smallMemtables(s *testcluster.Spec) { s.MemtableBytes = 4 << 20 }

// flood offers puts of new keys at a fixed rate, however long they take, and reads what was acknowledged.
type flood struct {
	stop func()

	mu       sync.Mutex
	stored   []string // keys
	refused  []string
	failures []error // other than a put's overload
	lastPut  time.Time
	gap      time.Duration // the longest without a put, while puts were offered
	ended    bool          // see endOffers
}

var floodValue = strings.Repeat("v", 2000)

// startFlood sends puts to the nodes round-robin. Every 50th goes through a Go client, which retries.
func startFlood(t *testing.T, c *testcluster.Cluster, perSecond int, through ...*node.Node) *flood {
	f := &flood{lastPut: time.Now()}
	cl, ctx := c.Client(client.Config{}), context.WithoutCancel(t.Context())
	var calls sync.WaitGroup
	stop := repeat(t, time.Second/time.Duration(perSecond), func(i int) error {
		key, at := fmt.Sprint("flood", i), through[i%len(through)].KV()
		if i%50 != 0 {
			calls.Go(func() { f.put(key, at.Put(ctx, bucket, []byte(key), []byte(floodValue), kv.Options{})) })
			return nil
		}
		calls.Go(func() { f.put(key, cl.Put(ctx, bucket, []byte(key), []byte(floodValue), client.WriteOptions{})) })
		calls.Go(func() { f.get(ctx, at) })
		return nil
	})
	f.stop = func() {
		stop()
		f.endOffers()
		calls.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

// endOffers ends the last gap. From now on only the Go client's retries arrive, between which it sleeps for up to 1.5 s.
func (f *flood) endOffers() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endGap()
	f.ended = true
}

// endGap accounts for the time since the last put. mu is held.
func (f *flood) endGap() {
	if !f.ended {
		f.gap = max(f.gap, time.Since(f.lastPut))
		f.lastPut = time.Now()
	}
}

func (f *flood) put(key string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch coded, _ := errors.AsType[*wire.Error](err); {
	case err == nil:
		f.stored = append(f.stored, key)
		f.endGap()
	case coded != nil && coded.Code == wire.Overload:
		f.refused = append(f.refused, key)
	default:
		f.failures = append(f.failures, fmt.Errorf("put at %s: %w", time.Now().Format("04:05.0"), err))
	}
}

func (f *flood) get(ctx context.Context, at *kv.KV) {
	stored := f.keys()
	if len(stored) == 0 {
		return
	}
	if _, err := at.Get(ctx, bucket, []byte(stored[len(stored)-1]), kv.Options{}); err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.failures = append(f.failures, fmt.Errorf("get: %w", err))
	}
}

func (f *flood) keys() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stored
}

// rateOver waits, and returns the puts a second that succeeded meanwhile.
func (f *flood) rateOver(seconds int) int {
	before := len(f.keys())
	time.Sleep(time.Duration(seconds) * time.Second)
	return (len(f.keys()) - before) / seconds
}

// check ends the flood and the limits. Only overload may have failed a put, and such a put has written nothing.
func (f *flood) check(t *testing.T, c *testcluster.Cluster, longestGap time.Duration) {
	t.Helper()
	f.stop()
	t.Logf("%d puts, %d refused, longest gap %v", len(f.stored), len(f.refused), f.gap)
	if n := len(f.failures); n > 0 {
		t.Errorf("%d requests failed, from %v to %v", n, f.failures[0], f.failures[n-1])
	}
	if f.gap > longestGap {
		t.Errorf("no put succeeded for %v", f.gap)
	}
	c.Heal()
	c.AwaitHealthy()
	for want, keys := range map[string][]string{floodValue: f.stored, "": f.refused} {
		for i := 0; i < len(keys); i += 50 {
			c.WantGet(keys[i], want, c.Node(0))
		}
	}
}

func totalOf(t *testing.T, c *testcluster.Cluster, name string) (sum int) {
	for _, n := range c.Nodes() {
		sum += metric(t, n, name)
	}
	return sum
}

// onVolumes runs a story when all partitions have their leaders, and the first nodes have a volume for a disk.
func onVolumes(t *testing.T, cfg node.Config, limited int, story func(*testing.T, *testcluster.Cluster), opts ...testcluster.Option) {
	testenv.SlowUnderRace(t)
	cfg.Partitions = 8
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(64, "v")
		time.Sleep(5 * time.Second)
		for _, n := range c.Nodes()[:limited] {
			c.LimitDisk(n, volume)
		}
		story(t, c)
	}, append([]testcluster.Option{smallMemtables}, opts...)...)
}

func TestOverloadedDisksOnlySlowWritesDown(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, x := range map[string]struct {
		cfg     node.Config
		limited int
	}{
		"exact":           {node.Config{}, 3},
		"quorum":          {node.Config{Buckets: "quorum"}, 3},
		"one replica":     {node.Config{Replicas: 1}, 3},
		"a slow majority": {node.Config{}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			onVolumes(t, x.cfg, x.limited, func(t *testing.T, c *testcluster.Cluster) {
				want := sustainable
				if x.cfg.Replicas == 1 {
					want *= 3
				}
				elections := totalOf(t, c, "exact_elections_total")
				f := startFlood(t, c, 3*want, c.Nodes()...)
				time.Sleep(20 * time.Second)
				rate := f.rateOver(40)
				t.Logf("%d puts a second", rate)
				if rate < want*9/10 {
					t.Errorf("%d puts a second, but the disks sustain %d", rate, want)
				}
				if n := totalOf(t, c, "exact_elections_total") - elections; n > 0 {
					t.Errorf("%d elections", n)
				}
				s := c.AwaitStatus(c.Node(2), "all report", func(s *admin.StatusView) bool { return len(s.Silent) == 0 })
				if s.Level != admin.Degraded || testcluster.Mentions(s.Reasons, "n1", "its disk cannot keep up") != nil {
					t.Errorf("status says %s %q", s.Level, s.Reasons)
				}
				if metric(t, c.Node(0), "disk_pressure") != 1 || totalOf(t, c, "disk_pressure_refused_total") == 0 {
					t.Error("the metrics show no pressure")
				}
				f.check(t, c, time.Second)
			})
		})
	}
}

// Calls wait inside the client when its connections are full. None may be sent when it has no time left.
func TestAClientWithTooManyCallsGetsOnlyOverload(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onVolumes(t, node.Config{}, 0, func(t *testing.T, c *testcluster.Cluster) {
		cl, f := c.Client(client.Config{Timeout: 1500 * time.Millisecond}), &flood{lastPut: time.Now()}
		for _, n := range c.Nodes() {
			c.World().SetLink(c.Machine(n), c.ClientMachine(), sim.Link{Delay: 150 * time.Millisecond})
		}
		var calls sync.WaitGroup
		for range 20_000 {
			calls.Go(func() { f.put("k", cl.Put(t.Context(), bucket, []byte("k"), []byte("v"), client.WriteOptions{})) })
		}
		calls.Wait()
		if len(f.failures) > 0 || len(f.refused) == 0 {
			t.Errorf("%d refusals, and %d other failures: %.300v", len(f.refused), len(f.failures), errors.Join(f.failures...))
		}
	})
}

// The majority does not wait for it, and it catches up on the same disk.
func TestAFollowerWithASlowDiskLagsAndCatchesUp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onVolumes(t, node.Config{}, 1, func(t *testing.T, c *testcluster.Cluster) {
		f := startFlood(t, c, 3*sustainable, c.Nodes()...)
		time.Sleep(20 * time.Second)
		if rate := f.rateOver(20); rate < 2*sustainable {
			t.Errorf("%d puts a second", rate)
		}
		f.stop()
		time.Sleep(time.Minute)
		c.AwaitRecords("kv", 3*(64+len(f.stored)))
		f.check(t, c, time.Second)
	})
}

func TestAKillAJoinAndABackupDuringOverload(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onVolumes(t, node.Config{}, 3, func(t *testing.T, c *testcluster.Cluster) {
		first, victim := c.Node(0), c.Node(1)
		f := startFlood(t, c, 3*sustainable, c.Others(victim)...)
		time.Sleep(20 * time.Second)
		c.Must(c.TryBackup(first, filepath.Join(t.TempDir(), "backup"), ""))
		c.Kill(victim)
		time.Sleep(40 * time.Second) // the leaders drop the entries that it lacks
		back := c.Restart(victim)
		time.Sleep(10 * time.Second)
		for began := time.Now(); metric(t, back, "exact_replicas_behind") > 0; time.Sleep(time.Second) {
			if time.Since(began) > 2*time.Minute {
				t.Fatal("the node does not catch up while the overload lasts")
			}
		}
		c.LimitDisk(c.Join(), volume)
		c.Settle()
		f.check(t, c, 2*time.Second)
	})
}

// Each accepted command causes ten times its own writes later. Those all run, once, and callers get only overload.
func TestMessagesAndTimersDuringOverload(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const fanOut = 10
	spread := typed.Command[int, int]{Service: "fan", Name: "spread"}
	add := typed.Command[int, int]{Service: "fan", Name: "add"}
	service := typed.Service("fan",
		spread.By(func(tx *vnodes.Tx, _ int) (_ int, err error) {
			for i := range fanOut {
				err = errors.Join(err, add.Send(tx, fmt.Sprintf("%s-%d", tx.Key(), i), 1))
			}
			return 0, errors.Join(err, add.At(tx, "later", tx.Now().Add(time.Second), 1))
		}),
		add.By(typed.Update(func(_ *vnodes.Tx, state *[]string, n int) (int, error) {
			*state = append(*state, slices.Repeat([]string{floodValue}, n)...)
			return len(*state), nil
		})))
	onVolumes(t, node.Config{Services: []vnodes.Service{service}}, 0, func(t *testing.T, c *testcluster.Cluster) {
		for _, n := range c.Nodes() { // a message writes two or three records, so flushes take as long as in the other stories
			c.LimitDisk(n, sim.Capacity{Operations: volume.Operations * 5 / 2})
		}
		on, spreads := typed.Client(c.Client(client.Config{})), &flood{lastPut: time.Now()}
		var calls sync.WaitGroup
		stop := repeat(t, time.Second*fanOut/(3*sustainable), func(i int) error {
			calls.Go(func() {
				_, err := spread.Do(t.Context(), on, fmt.Sprint(i), 0)
				spreads.put(fmt.Sprint(i), err)
			})
			return nil
		})
		f := startFlood(t, c, sustainable/2, c.Nodes()...)
		time.Sleep(30 * time.Second)
		stop()
		spreads.endOffers()
		calls.Wait()
		if metric(t, c.Node(0), "disk_pressure") != 1 || len(spreads.failures) > 0 || len(spreads.stored) == 0 {
			t.Errorf("no pressure, or of %d commands some have failed: %.300v", len(spreads.stored), errors.Join(spreads.failures...))
		}
		t.Logf("%d commands, longest gap %v", len(spreads.stored), spreads.gap)
		if spreads.gap > time.Second {
			t.Errorf("no command succeeded for %v", spreads.gap)
		}
		f.check(t, c, 2*time.Second) // late in a flush, a partition's rate is about one of these values a second
		time.Sleep(10 * time.Second)
		for i := 0; i < len(spreads.stored); i += 10 {
			for _, key := range []string{spreads.stored[i], spreads.stored[i] + "-9"} {
				if runs, err := add.Do(t.Context(), on, key, 0); runs != 1 {
					t.Fatalf("the call for %s has run %d times: %v", key, runs, err)
				}
			}
		}
	})
}

// An import and a restore take what callers leave of the disks.
func TestBulkWritesYieldToCallers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	onVolumes(t, node.Config{}, 3, func(t *testing.T, c *testcluster.Cluster) {
		f := startFlood(t, c, sustainable/4, c.Nodes()...)
		for chunk := range 16 {
			var lines strings.Builder
			for i := range 300 {
				fmt.Fprintf(&lines, "{\"key\":\"%d-%d\",\"value\":%q}\n", chunk, i, strings.Repeat(floodValue, 3))
			}
			res, body := c.Request(c.Node(0), http.MethodPost, "/v1/import?bucket=imported", lines.String(), "Content-Type", kv.NDJSON)
			if res.StatusCode != http.StatusOK {
				t.Fatalf("import: %s", body)
			}
		}
		dir := filepath.Join(t.TempDir(), "backup")
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		c.Must(c.TryRestore(c.Node(0), dir))
		f.check(t, c, time.Second)
		if delayed := totalOf(t, c, "disk_pressure_delayed_total"); delayed == 0 || len(f.refused) > 0 {
			t.Errorf("%d writes waited, and %d puts of callers were refused", delayed, len(f.refused))
		}
	}, func(s *testcluster.Spec) { s.MemtableBytes = 16 << 20 }) // the least in production, since chunks do not shrink with it
}
