package entities

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

var (
	arm   = typed.Command[time.Duration, none]{Service: service, Name: "arm"}
	mark  = typed.Command[int, none]{Service: service, Name: "mark", Internal: true}
	chore = typed.Task[int, int]{Service: service, Name: "chore", Then: mark}
	drop  = typed.Command[none, none]{Service: service, Name: "drop"}
)

// armed is a series whose timer and task each add a point after the last. Tasks wait for release.
func armed(release <-chan struct{}) func() ringcore.Vnode {
	return func() ringcore.Vnode {
		return append(armedCommands(),
			chore.By(func(ctx context.Context, run typed.Run, _ int) (int, error) {
				select {
				case <-release:
					time.Sleep(time.Duration(run.Key[len(run.Key)-1]%4) * time.Second)
				case <-ctx.Done():
				}
				return 0, ctx.Err()
			}),
		)
	}
}

// armedCommands are the methods of armed without its task.
func armedCommands() typed.Methods {
	return append(seriesMethods(),
		arm.By(func(tx *ringcore.Tx, in time.Duration) (none, error) {
			return none{}, errors.Join(mark.At(tx, "t", tx.Now().Add(in), 0), chore.Start(tx, 0))
		}),
		mark.By(func(tx *ringcore.Tx, _ int) (none, error) {
			e, _ := onLook(tx, none{})
			return none{}, points.Put(tx, at(e.Last+1), e.Last+1)
		}),
		drop.By(func(tx *ringcore.Tx, _ none) (none, error) { tx.Cancel("t"); return none{}, nil }),
	)
}

func partitions(q int) testcluster.Option { return func(s *testcluster.Spec) { s.Partitions = q } }

func TestRestoreWithoutPlacer(t *testing.T) {
	const keys = 24
	for _, q := range []int{8, 64} {
		t.Run(fmt.Sprint(q, " partitions"), func(t *testing.T) {
			var release chan struct{}
			cfg := config(1, func() ringcore.Vnode { return armed(release)() })
			cfg.Partitions = 32
			testcluster.Simulate(t, 0, cfg, func(t *testing.T, c *testcluster.Cluster) {
				release = make(chan struct{})
				source, dir := c.Join(), testenv.MemoryDir(t)
				c.Settle()
				full, later := filepath.Join(dir, "full"), filepath.Join(dir, "later")
				testcluster.ForEach(t, keys, func(i int) error {
					_, err := record.Do(t.Context(), source, testcluster.Key(i), span{To: 3})
					return err
				})
				c.Must(c.TryBackup(source, full, ""))
				testcluster.ForEach(t, keys, func(i int) error { // at the same instant, so calls of different partitions share IDs
					_, err := arm.Do(t.Context(), source, testcluster.Key(i), time.Duration(1+i%2)*time.Minute)
					return err
				})
				do(t, c, record, "expires", span{To: 3, TTL: 2 * time.Minute})
				do(t, c, record.Once("id"), "once", span{To: 1})
				do(t, c, record, "once", span{From: 1, To: 2})
				c.Must(c.TryBackup(source, later, full))
				c.Forget(source)
				close(release)

				time.Sleep(time.Minute) // half of the timers are overdue
				c.Join(testcluster.Alone, partitions(q))
				c.Settle()
				c.Must(c.TryRestore(c.Node(0), later))
				want(t, "a stored reply", do(t, c, record.Once("id"), "once", span{To: 1}), ends{0, 0, 1})
				want(t, "expiring points", do(t, c, look, "expires", none{}).Count, 3)
				do(t, c, drop, testcluster.Key(1), none{})
				time.Sleep(10 * time.Second)
				for i := range keys {
					want(t, "after the tasks and overdue timers", do(t, c, look, testcluster.Key(i), none{}).Count, 5-i%2)
				}
				time.Sleep(time.Minute)
				for i := 2; i < keys; i++ {
					want(t, "after all timers", do(t, c, look, testcluster.Key(i), none{}), ends{0, 4, 5})
				}
				want(t, "after a cancelled timer", do(t, c, look, testcluster.Key(1), none{}).Count, 4)
				want(t, "expired points", do(t, c, look, "expires", none{}).Count, 0)
			})
		})
	}
}

// A restore brings back a range that was deleted since the backup, and none that was being deleted during it.
// An entry that was added since goes.
func TestRestoreOverDeletedRange(t *testing.T) {
	testcluster.Simulate(t, 1, config(1, series), func(t *testing.T, c *testcluster.Cluster) {
		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		do(t, c, record, "k", span{To: 4000})
		c.Machine(c.Node(0)).SetDisk(func(d *sim.Disk) { d.CommitTime = time.Second })
		do(t, c, trim, "k", span{To: 3500})
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		set, err := backup.Open(dir)
		c.Must(err)
		if records, _ := set.Size(); records < 1000 {
			t.Fatalf("the backup has %d records: the deletion was over", records)
		}
		c.Heal()
		want(t, "all deleted", do(t, c, trim, "k", span{To: 4000}), ends{})
		do(t, c, record, "k", span{From: 7, To: 8})
		c.Must(c.TryRestore(c.Node(0), dir))
		want(t, "restored", do(t, c, look, "k", none{}), ends{3500, 3999, 500})
		awaitLive(t, c, 1, 500+1+3)
		want(t, "after the deletions", do(t, c, look, "k", none{}), ends{3500, 3999, 500})
	})
}

// Messages that wait in a backup run once and in order, before the later ones of their sender. They were sent at the
// same instant, so those of partitions that are joined have the same IDs.
func TestRestoreOfPendingMessages(t *testing.T) {
	const senders = 12
	for _, to := range []struct{ q, delivery int }{{8, 0}, {16, 0}, {64, 0}, {8, 1}} { // without it, they wait with their senders
		t.Run(fmt.Sprint(to.q, " partitions, delivery=", to.delivery), func(t *testing.T) {
			var open atomic.Bool
			d := &diary{check: func(*ringcore.Tx, string) error {
				if !open.Load() {
					return wire.Errorf(wire.NotSupported, "not yet")
				}
				return nil
			}}
			cfg := config(1, d.vnode)
			cfg.Partitions = 16
			cfg.Hold = map[string]int{metadata.DeliveryCapability: to.delivery}
			testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
				send := func(texts ...string) {
					testcluster.ForEach(t, senders, func(i int) error {
						return d.try(t, c, testcluster.Key(i), func(tx *ringcore.Tx) (err error) {
							for _, text := range texts {
								err = errors.Join(err, note.Send(tx, "target", fmt.Sprint(i, " ", text)))
							}
							return err
						})
					})
				}
				dir := filepath.Join(testenv.MemoryDir(t), "backup")
				send("a", "b")
				c.Must(c.TryBackup(c.Node(0), dir, ""))
				c.Forget(c.Node(0))
				c.Join(testcluster.Alone, partitions(to.q))
				c.Settle()
				c.Must(c.TryRestore(c.Node(0), dir))
				send("c")
				pending := c.Pending(service)
				want(t, "pending", pending.Messages+pending.Timers*int64(to.delivery), 3*senders)
				open.Store(true)
				time.Sleep(5 * time.Second)
				c.AwaitIdle()
				got := make(map[string]string)
				for _, e := range do(t, c, read, "target", none{}) {
					sender, text, _ := strings.Cut(e.Text, " ")
					got[sender] += text
				}
				for i := range senders {
					want(t, fmt.Sprint("the messages of sender ", i), got[fmt.Sprint(i)], "abc")
				}
				want(t, "left", c.Pending(service), host.DeferredStatus{})
			})
		})
	}
}

func TestVnodetest(t *testing.T) {
	must := func(call ringcore.Call, err error) ringcore.Call {
		if err != nil {
			t.Fatal(err)
		}
		return call
	}
	var ran atomic.Bool
	elsewhere := typed.Command[none, none]{Service: "elsewhere", Name: "any"}
	check := typed.Command[none, none]{Service: service, Name: "check"}
	var passed atomic.Int32
	vnode := func() ringcore.Vnode {
		s := new(summed)
		s.Methods = append(typed.Methods{
			chore.By(func(context.Context, typed.Run, int) (int, error) { ran.Store(true); return 0, nil }),
			check.By(func(tx *ringcore.Tx, _ none) (none, error) {
				if e, _ := onLook(tx, none{}); elsewhere.Send(tx, "k", none{}) == nil && e.Count > 0 {
					passed.Add(1)
				}
				return none{}, nil
			}),
		}, armedCommands()...)
		return s
	}
	body, err := listing.Body(none{})
	if err != nil {
		t.Fatal(err)
	}
	vnodetest.Run(t, config(3, vnode).Services[0], vnodetest.Inputs{
		Commands: []ringcore.Call{
			must(record.Once("id").Call("k", span{To: 9, TTL: time.Minute})), must(arm.Call("k", time.Second)),
			must(trim.Call("k", span{To: 3})), must(pop.Call("k", none{})), must(check.Call("k", none{})),
		},
		Queries: []ringcore.Call{must(look.Call("k", none{}))},
		Covers:  [][]byte{body},
	})
	if ran.Load() || passed.Load() == 0 {
		t.Errorf("a task has run: %v; commands that have used a map and sent a message: %d", ran.Load(), passed.Load())
	}
}
