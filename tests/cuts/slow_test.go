package cuts

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// Several slow handlers run at any moment, in changing partitions. Rounds wait for them, and other messages do not.
func TestCutHoldsNoMessagesForSlowHandlers(t *testing.T) {
	const lasts = 4 * time.Second
	ping := typed.Command[none, none]{Service: "echo", Name: "ping"}
	pong := typed.Command[none, none]{Service: "echo", Name: "pong", Internal: true}
	for _, each := range []time.Duration{200 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(each.String(), func(t *testing.T) {
			var arrived chan none
			p := new(post)
			cfg := p.config(16, 3)
			cfg.Services = append(cfg.Services, typed.Service("echo",
				ping.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, pong.Send(tx, "to", none{}) }),
				pong.By(func(*ringcore.Tx, none) (none, error) { arrived <- none{}; return none{}, nil }),
			))
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
				arrived = make(chan none, 16)
				c.AwaitHealthy()
				time.Sleep(4 * time.Second) // the leaders have settled
				n, next := c.Node(0), archive(t, c)
				check := func(_ none, err error) {
					if err != nil {
						t.Error(err)
					}
				}
				p.delay.Store(int64(each))
				sent := 0
				stopLetters := repeat(each/3, func() {
					check(mail.Do(t.Context(), n, testcluster.Key(sent), mailing{To: fmt.Sprint("box", sent), Count: 1}))
					sent++
				})
				time.Sleep(6 * each)
				stopArchiver := repeat(700*time.Millisecond, func() { check(none{}, next()) })
				stopPings := repeat(20*time.Millisecond, func() {
					check(ping.Do(t.Context(), n, "from", none{}))
					<-arrived
				})
				time.Sleep(lasts)
				rounds, pings := stopArchiver(), stopPings()
				stopLetters()
				t.Logf("the longest of %d rounds took %v, and of %d messages %v", len(rounds), slices.Max(rounds), len(pings), slices.Max(pings))
				if slices.Max(pings) > 100*time.Millisecond {
					t.Error("a message has waited for a slow handler of another service")
				}
				if slices.Max(rounds) > 3*each+time.Second {
					t.Error("a round has waited for more than the handlers that were running")
				}
				for i := range sent {
					wantTaken(t, n, fmt.Sprint("box", i), testcluster.Key(i), 1)
				}
			})
		})
	}
}

// A delivery waits for the workers of its target and of its sender. While callers keep those in slow handlers, some
// delivery is under way at any moment, unless the backup has them pause.
func TestBackupAmidSlowCallers(t *testing.T) {
	const partitions, backups = 16, 2
	for _, x := range []struct {
		name        string
		replicas    int
		each, pause time.Duration
		call        func(context.Context, *node.Node, string, time.Duration) error
	}{
		{"queries without a break", 1, 2 * time.Second, 10 * time.Millisecond, callReport},
		{"queries now and then", 1, 3 * time.Second, 9 * time.Second, callReport},
		{"commands", 3, time.Second, 100 * time.Millisecond, callAudit},
	} {
		t.Run(x.name, func(t *testing.T) {
			cfg := node.Config{Partitions: partitions, Services: []ringcore.Service{slowOffice(x.replicas)}}
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
				c.AwaitHealthy()
				n := c.Node(0)
				keys := keyOfEachPartition(n, partitions)
				var stops []func() []time.Duration
				sent := make([]int, partitions)
				for i, key := range keys {
					random := rand.New(rand.NewPCG(testenv.Rand(t).Uint64(), uint64(i)))
					patiently := func(call func(context.Context) error) {
						ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
						defer cancel()
						if err := call(ctx); err != nil {
							t.Errorf("a call of %s: %v", key, err)
						}
					}
					stops = append(stops, repeat(x.pause, func() {
						patiently(func(ctx context.Context) error {
							return x.call(ctx, n, key, x.each/2+time.Duration(random.Int64N(int64(x.each))))
						})
					}), repeat(300*time.Millisecond, func() {
						patiently(func(ctx context.Context) error {
							_, err := refer.Do(ctx, n, key, keys[(i+1)%partitions])
							return err
						})
						sent[i]++
					}))
					time.Sleep((x.each + x.pause) / partitions)
				}
				for range backups {
					time.Sleep(4 * time.Second)
					began := time.Now()
					if err := c.TryBackup(n, filepath.Join(testenv.MemoryDir(t), "backup"), ""); err != nil {
						t.Error(err)
					}
					t.Logf("the backup took %v", time.Since(began))
				}
				var stopping sync.WaitGroup
				for _, stop := range stops {
					stopping.Go(func() { stop() })
				}
				stopping.Wait()
				for i := range keys {
					testcluster.Eventually(t, "each message has run once", func() error {
						got, err := report.Do(t.Context(), n, keys[(i+1)%partitions], 0)
						if got != sent[i] || err != nil {
							return fmt.Errorf("%d of %d, %v", got, sent[i], err)
						}
						return nil
					})
				}
			})
		})
	}
}

// A backup may wait long for one handler. The messages of a partition with slow callers do not wait that long.
func TestSlowCallersPartitionSitsOutOnlyForAWhile(t *testing.T) {
	p := new(post)
	cfg := p.config(8, 1)
	cfg.Services = append(cfg.Services, slowOffice(1))
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		keys := keyOfEachPartition(n, 8)
		refers := func(from, to int) {
			_, err := refer.Do(t.Context(), n, keys[from], keys[to])
			c.Must(err)
		}
		filed := func(after time.Duration, want ...int) {
			t.Helper()
			time.Sleep(after)
			for i, partition := range []int{1, 0, 4} {
				if got, err := report.Do(t.Context(), n, keys[partition], 0); got != want[i] || err != nil {
					t.Errorf("partition %d has %d messages, want %d: %v", partition, got, want[i], err)
				}
			}
		}
		c.Must(callReport(t.Context(), n, keys[0], time.Second))
		backUp(t, c, "")
		refers(0, 1)
		filed(100*time.Millisecond, 1, 0, 0) // a backup that finds its moment at once has nobody sit out

		p.delay.Store(int64(45 * time.Second))
		send(t, n, "from", mailing{To: "slow", Count: 1})
		var backup sync.WaitGroup
		defer backup.Wait()
		backup.Go(func() { backUp(t, c, "") })
		time.Sleep(time.Second)
		refers(0, 1)
		refers(2, 0)
		refers(3, 4)
		filed(5*time.Second, 1, 0, 1)
		filed(15*time.Second, 2, 1, 1)
	})
}

var (
	refer  = typed.Command[string, none]{Service: "office", Name: "refer"}
	file   = typed.Command[none, none]{Service: "office", Name: "file", Internal: true}
	audit  = typed.Command[time.Duration, int]{Service: "office", Name: "audit"}
	report = typed.Query[time.Duration, int]{Service: "office", Name: "report"}
)

// slowOffice counts the messages of each key. Its query and its command audit read that count as a range, and then take
// as long as they are told.
func slowOffice(replicas int) ringcore.Service {
	count := func(tx *ringcore.Tx, takes time.Duration) (total int, _ error) {
		for _, n := range numbers.Ascend(tx, "", "") {
			total += n
		}
		time.Sleep(takes)
		return total, nil
	}
	svc := typed.Service("office", report.By(count), audit.By(count),
		refer.By(func(tx *ringcore.Tx, to string) (none, error) { return none{}, file.Send(tx, to, none{}) }),
		file.By(func(tx *ringcore.Tx, _ none) (none, error) {
			n, err := onTaken(tx, "filed")
			return none{}, errors.Join(err, numbers.Put(tx, "filed", n+1))
		}))
	svc.N = replicas
	return svc
}

func callReport(ctx context.Context, n *node.Node, key string, takes time.Duration) error {
	_, err := report.Do(ctx, n, key, takes)
	return err
}

func callAudit(ctx context.Context, n *node.Node, key string, takes time.Duration) error {
	_, err := audit.Do(ctx, n, key, takes)
	return err
}

func keyOfEachPartition(n *node.Node, partitions int) []string {
	keys := make([]string, partitions)
	for i := 0; slices.Contains(keys, ""); i++ {
		key := testcluster.Key(i)
		keys[n.Locate("", []byte(key))] = key
	}
	return keys
}
