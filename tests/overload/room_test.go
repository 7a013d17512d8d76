package overload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// These stories are of one rule: nobody is refused while there is room, and when there is none, whoever holds most gives
// way.

// scripted is a vnode written by hand, whose commands and queries run the function that their body names.
type scripted map[string]func(tx *ringcore.Tx) error

func (s scripted) Command(tx *ringcore.Tx, name []byte) ([]byte, error) {
	return nil, s[string(name)](tx)
}

func (s scripted) Query(tx *ringcore.Tx, name []byte) ([]byte, error) {
	return nil, s[string(name)](tx)
}

// withScript runs a story beside the service "script". d.keys are of one partition.
func withScript(t *testing.T, nodes int, s scripted, story func(t *testing.T, d *desks)) {
	cfg := node.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{testcluster.Service("script", nodes, s)}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, newDesks(t, c)) })
}

func (d *desks) command(ctx context.Context, name, key string) error {
	_, err := d.Node(0).Command(ctx, "script", ringcore.Call{Key: []byte(key), Body: []byte(name)})
	return err
}

func (d *desks) query(ctx context.Context, name, key string) error {
	_, err := d.Node(0).Query(ctx, "script", ringcore.Call{Key: []byte(key), Body: []byte(name)})
	return err
}

// inSmallProcess reports whether this process has 512 MiB. If not, it runs the test in one that has.
func inSmallProcess(t *testing.T) bool {
	if os.Getenv("RINGCORE_TEST_CHILD") != "" {
		return true
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
	child.Env = append(os.Environ(), "RINGCORE_TEST_CHILD=small", "GOMEMLIMIT=512MiB")
	out, err := child.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("it has not passed with 512 MiB: %v", err)
	}
	return false
}

func TestHungQueriesStopNoOtherMethodOrService(t *testing.T) {
	var database chan struct{}
	hang := func(*ringcore.Tx, int) (int, error) { <-database; return 0, nil }
	answer := func(*ringcore.Tx, int) (int, error) { return 0, nil }
	query := func(service, name string) typed.Query[int, int] {
		return typed.Query[int, int]{Service: service, Name: name}
	}
	hung := []typed.Query[int, int]{query("shop", "a"), query("shop", "b"), query("shop", "c")}
	sound := []typed.Query[int, int]{query("shop", "sound"), query("bank", "sound")}
	cfg := node.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{
		typed.Service("shop", hung[0].By(hang), hung[1].By(hang), hung[2].By(hang), sound[0].By(answer)),
		typed.Service("bank", sound[1].By(answer)),
	}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		database = make(chan struct{})
		defer close(database)
		d := newDesks(t, c)
		ask := func(on typed.Caller, q typed.Query[int, int]) func(context.Context, int) error {
			return func(ctx context.Context, i int) error {
				_, err := q.Do(ctx, on, d.keys[i%len(d.keys)], i)
				return err
			}
		}
		for _, q := range hung {
			d.send(1600, 10*time.Millisecond, ask(c.Node(0), q))
		}
		ofTheService := d.send(80, 250*time.Millisecond, ask(c.Node(0), sound[0]))
		ofAnother := d.send(80, 250*time.Millisecond, ask(c.Node(0), sound[1]))
		d.calls.Wait()
		ofTheService.wantAll(t, "another method", 100*time.Millisecond)
		ofAnother.wantAll(t, "another service", 100*time.Millisecond)
		if operations, _ := c.Node(0).Parts().Router.UnderWay(); operations > 3*40 {
			t.Errorf("%d calls count against the node, most of them long after their deadlines", operations)
		}
	})
}

func TestHungKeyStopsNoOtherKeyOfItsMethod(t *testing.T) {
	withLedger(t, 1, func(t *testing.T, l *ledger) {
		d := newDesks(t, l.Cluster)
		d.send(1100, time.Millisecond, func(ctx context.Context, i int) error {
			_, err := ledgerPeek.Do(ctx, l.Node(0), "k", 9*time.Second+time.Duration(i))
			return err
		})
		other := d.send(36, 250*time.Millisecond, func(ctx context.Context, _ int) error {
			_, err := ledgerPeek.Do(ctx, l.Node(0), "other", 0)
			return err
		})
		d.calls.Wait()
		other.wantAll(t, "another key", 100*time.Millisecond)
	})
}

func TestQueriesOfAnyVnodeWaitForMemory(t *testing.T) {
	if !inSmallProcess(t) {
		return
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // as in a node
	const size = 2 << 20
	var holding, most atomic.Int64
	s := scripted{
		"fill": func(tx *ringcore.Tx) error { tx.Put(tx.Key(), make([]byte, size)); return nil },
		"read": func(tx *ringcore.Tx) error {
			value, _ := tx.Get(tx.Key())
			defer runtime.KeepAlive(value)
			most.Store(max(most.Load(), holding.Add(int64(len(value)))))
			defer holding.Add(-int64(len(value)))
			time.Sleep(3 * time.Second)
			return nil
		},
	}
	withScript(t, 1, s, func(t *testing.T, d *desks) {
		for _, key := range d.keys[:10] {
			d.Must(d.command(t.Context(), "fill", key))
		}
		heavy := d.send(400, 0, func(ctx context.Context, i int) error { return d.query(ctx, "read", d.keys[i%10]) })
		d.calls.Wait()
		t.Logf("they have held up to %d MiB; %v", most.Load()>>20, heavy)
		if most.Load() > 300<<20 || len(heavy.took) < 30 {
			t.Error("want 30 answers or more, within 300 MiB")
		}
	})
}

func TestRangeQueriesOfTheOnlyReplicaRunBetweenCommands(t *testing.T) {
	var inCommand atomic.Bool
	s := scripted{
		"write": func(tx *ringcore.Tx) error {
			inCommand.Store(true)
			defer inCommand.Store(false)
			time.Sleep(7 * time.Millisecond)
			tx.Map("m").Put([]byte("e"), []byte("1"))
			return nil
		},
		"range": func(tx *ringcore.Tx) error {
			for range tx.Map("m").Descend(nil, nil) {
				for range 10 {
					if inCommand.Load() {
						return errors.New("a command is running")
					}
					time.Sleep(time.Millisecond)
				}
			}
			return nil
		},
	}
	withScript(t, 1, s, func(t *testing.T, d *desks) {
		d.Must(d.command(t.Context(), "write", "k"))
		commands := d.send(100, 10*time.Millisecond, func(ctx context.Context, _ int) error { return d.command(ctx, "write", "k") })
		queries := d.send(40, 23*time.Millisecond, func(ctx context.Context, _ int) error { return d.query(ctx, "range", "k") })
		d.calls.Wait()
		commands.wantAll(t, "the commands", time.Second)
		queries.wantAll(t, "the queries", time.Second)
	})
}

func TestHastyWriteGoesToAnIdleReplica(t *testing.T) {
	for _, takes := range []time.Duration{10 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(takes.String(), func(t *testing.T) {
			withDesks(t, func(t *testing.T, d *desks) {
				door := d.blind()
				backlog := d.send(int(3*time.Second/takes), 0, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[0], takes) })
				time.Sleep(200 * time.Millisecond)
				on := typed.Client(d.Client(client.Config{}))
				hasty := d.send(10, 100*time.Millisecond, func(ctx context.Context, _ int) error {
					ctx, cancel := context.WithTimeout(ctx, 900*time.Millisecond)
					defer cancel()
					_, err := on.Command(ctx, "blind", ringcore.Call{Key: []byte(d.keys[0]), Body: []byte("0s"), Flags: wire.CallBlind})
					return err
				})
				d.calls.Wait()
				hasty.wantAll(t, "the hasty writes", 900*time.Millisecond)
				backlog.wantAll(t, "the backlog", 4*time.Second)
			})
		})
	}
}

func TestQueryThatKeepsMostOldRecordsGivesWay(t *testing.T) {
	if !inSmallProcess(t) {
		return
	}
	const size = 1 << 20
	readAfter := func(wait time.Duration) func(*ringcore.Tx) error {
		return func(tx *ringcore.Tx) error {
			time.Sleep(wait)
			tx.Get(tx.Key())
			return nil
		}
	}
	s := scripted{
		"fill": func(tx *ringcore.Tx) error { tx.Put(tx.Key(), make([]byte, size)); return nil },
		"long": readAfter(30 * time.Second), "short": readAfter(300 * time.Millisecond),
	}
	withScript(t, 1, s, func(t *testing.T, d *desks) {
		d.timeout = time.Minute
		busy, others := d.keys[:31], d.keysOf(1, 3)
		fill := func(keys []string) {
			for _, key := range keys {
				d.Must(d.command(t.Context(), "fill", key))
			}
		}
		fill(slices.Concat(busy, others))
		long := d.send(1, 0, func(ctx context.Context, _ int) error { return d.query(ctx, "long", busy[0]) })
		time.Sleep(time.Millisecond)
		fill(busy)
		short := d.send(1, 0, func(ctx context.Context, _ int) error { return d.query(ctx, "short", others[0]) })
		time.Sleep(time.Millisecond)
		fill(others)
		d.calls.Wait()
		short.wantAll(t, "the short query", time.Second)
		if long.refused != 1 {
			t.Errorf("the long query should have given way: %v", long)
		}
	})
}

func TestReadsOfAQueryFailAtItsDeadline(t *testing.T) {
	const records, each = 600, 100 * time.Millisecond
	var steps atomic.Int32
	step := func() bool {
		steps.Add(1)
		time.Sleep(each)
		return true
	}
	s := scripted{
		"fill": func(tx *ringcore.Tx) error {
			for i := range records {
				tx.Put(fmt.Append(tx.Key(), i), []byte("1"))
				tx.Map("m").Put(fmt.Append(nil, i), []byte("1"))
			}
			return nil
		},
		"get": func(tx *ringcore.Tx) error {
			for i := 0; i < records && tx.Err() == nil; i++ {
				tx.Get(tx.Key())
				step()
			}
			return nil
		},
		"scan": func(tx *ringcore.Tx) error {
			tx.Ascend(nil, func([]byte, ringcore.Record) bool { return step() })
			return nil
		},
		"range": func(tx *ringcore.Tx) error {
			for range tx.Map("m").Descend(nil, nil) {
				step()
			}
			return nil
		},
	}
	for _, nodes := range []int{1, 3} {
		withScript(t, nodes, s, func(t *testing.T, d *desks) {
			d.Must(d.command(t.Context(), "fill", "k"))
			for _, name := range []string{"get", "scan", "range"} {
				steps.Store(0)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := d.query(ctx, name, "k")
				cancel()
				time.Sleep(3 * time.Second)
				if ran := time.Duration(steps.Load()) * each; err == nil || ran < 900*time.Millisecond || ran > 1300*time.Millisecond {
					t.Errorf("%s on %d nodes has read for %v, with a deadline of 1 s: %v", name, nodes, ran, err)
				}
			}
		})
	}
}

func TestResizeFinishesBesideSteadyQueries(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, 12 * time.Second} {
		t.Run(takes.String(), func(t *testing.T) {
			withLedger(t, 3, func(t *testing.T, l *ledger) {
				d := newDesks(t, l.Cluster)
				d.timeout = 3 * takes
				queries := d.send(30, takes/5, func(ctx context.Context, i int) error {
					_, err := ledgerPeek.Do(ctx, l.Node(i%3), testcluster.Key(i), takes)
					return err
				})
				commands := d.send(60, takes/20, func(ctx context.Context, _ int) error {
					_, err := ledgerBook.Do(ctx, l.Node(0), "k", struct{}{})
					return err
				})
				time.Sleep(takes)
				began := time.Now()
				l.Resize(16)
				if took := time.Since(began); took > takes+time.Second {
					t.Errorf("the resize has taken %v", took)
				}
				d.calls.Wait()
				queries.wantAll(t, "the queries", 2*takes+time.Second)
				commands.wantAll(t, "the commands", time.Second)
			})
		})
	}
}

func TestIdleNodeTakesABurstOfQueries(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		d, leader := newDesks(t, l.Cluster), l.leader()
		burst := d.send(200, 0, func(ctx context.Context, _ int) error {
			_, err := ledgerPeek.Do(ctx, leader, "k", 3*time.Second)
			return err
		})
		d.calls.Wait()
		burst.wantAll(t, "the burst", 4*time.Second)
	})
}

func TestIdleNodeTakesABurstOfCommands(t *testing.T) {
	for name, open := range map[string]func(*desks) deskDoor{"at the leader": (*desks).atLeader, "Go client": (*desks).goClient} {
		t.Run(name, func(t *testing.T) {
			withDesks(t, func(t *testing.T, d *desks) {
				door := open(d)
				burst := d.send(1000, 0, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[0], 4700*time.Microsecond) })
				d.calls.Wait()
				burst.wantAll(t, "the burst", d.timeout)
			})
		})
	}
}
