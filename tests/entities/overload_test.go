package entities

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func startAll(tx *ringcore.Tx, count int, text string) (err error) {
	for i := 0; i < count && err == nil; i++ {
		err = work.Start(tx, text)
	}
	return err
}

func TestLaterTasksGoFirstAfterAnyChange(t *testing.T) {
	const begun, fresh = 8, 100
	hold := func(c *testcluster.Cluster, versions map[string]int) {
		c.Restart(c.Node(0), func(s *testcluster.Spec) { s.Hold = versions })
		c.Settle()
	}
	for name, change := range map[string]func(*testing.T, *testcluster.Cluster){
		"failover":     func(_ *testing.T, c *testcluster.Cluster) { failOver(c, "k", 3) },
		"resize":       func(_ *testing.T, c *testcluster.Cluster) { c.Resize(16) },
		"older member": func(_ *testing.T, c *testcluster.Cluster) { hold(c, map[string]int{taskcall.Capability: 1}) },
		"restore": func(t *testing.T, c *testcluster.Cluster) {
			dir := filepath.Join(t.TempDir(), "backup")
			c.Must(c.TryBackup(c.Node(0), dir, ""))
			c.Rebuild(dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var open atomic.Bool
			var firsts, lastSecond atomic.Int64
			d := &diary{
				task: func(ctx context.Context, _ typed.Run, text string) (string, error) {
					for text != "begun" && !open.Load() && ctx.Err() == nil {
						time.Sleep(100 * time.Millisecond)
					}
					time.Sleep(100 * time.Millisecond)
					return text, ctx.Err()
				},
				check: func(tx *ringcore.Tx, text string) error {
					switch text {
					case "begun":
						return note.At(tx, fmt.Sprint(tx.Memo().Cause), tx.Now().Add(time.Second), "rested")
					case "rested":
						return work.Start(tx, "second")
					case "second":
						lastSecond.Store(firsts.Load())
					default:
						firsts.Add(1)
					}
					return nil
				},
			}
			testcluster.Simulate(t, 3, config(3, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
				d.run(t, c, "k", func(tx *ringcore.Tx) error {
					return errors.Join(startAll(tx, begun, "begun"), startAll(tx, fresh, "first"))
				})
				time.Sleep(3 * time.Second)
				change(t, c)
				open.Store(true)
				c.AwaitIdle()
				want(t, "notes", len(do(t, c, read, "k", none{})), 3*begun+fresh)
				if n := lastSecond.Load(); n > fresh*3/4 {
					t.Errorf("%d of %d first tasks have passed a second one", n, fresh)
				}
			})
		})
	}
}

func TestEndlessChainsStarveNoTask(t *testing.T) {
	var served atomic.Bool
	d := &diary{
		task: func(_ context.Context, _ typed.Run, text string) (string, error) {
			time.Sleep(time.Second)
			return text, nil
		},
		check: func(tx *ringcore.Tx, text string) error {
			if text == "new" {
				served.Store(true)
			}
			if served.Load() {
				return nil
			}
			return startAll(tx, 2, text)
		},
	}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return errors.Join(startAll(tx, 36, "loop"), work.Start(tx, "new")) })
		time.Sleep(30 * time.Second) // 20 tasks wait before it, and get one place in 16
		want(t, "the new task has run", served.Swap(true), true)
		c.AwaitIdle()
	})
}

// doubler makes two calls with each command that is not empty: messages if it begins with 1, and else timers.
type doubler struct{ runs, ends *atomic.Int64 }

func (d doubler) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	if len(cmd) == 0 {
		d.ends.Add(1)
		return nil, nil
	}
	sends := cmd[0] == 1
	if len(cmd) < 10 { // a short chain ends
		cmd = cmd[1:]
	}
	run := d.runs.Add(1)
	if run > 1000 {
		return nil, typed.Permanent(errors.New("nothing has stopped the chain"))
	}
	for _, name := range []string{"a", "b"} {
		if sends {
			tx.Send(service, "", tx.Key(), cmd)
		} else {
			tx.At(fmt.Sprint(name, run), tx.Now(), cmd)
		}
	}
	return nil, nil
}

func (doubler) Query(*ringcore.Tx, []byte) ([]byte, error) { return nil, nil }

func TestChainThatMultipliesIsStoppedAlone(t *testing.T) {
	for kind, name := range []string{"timers", "messages"} {
		t.Run(name, func(t *testing.T) {
			v := doubler{new(atomic.Int64), new(atomic.Int64)}
			cfg := config(1, func() ringcore.Vnode { return v })
			cfg.Storage = "memory"
			testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
				begin := func(size int) {
					_, err := c.Node(0).Command(t.Context(), service, ringcore.Call{Key: []byte("k"), Body: bytes.Repeat([]byte{byte(kind)}, size)})
					c.Must(err)
				}
				begin(900 << 10)
				testcluster.Eventually(t, "status warns", func() error { return testcluster.Mentions(c.Warnings(), `key "k"`, "multiplies") })
				time.Sleep(time.Second)
				begin(2) // another chain of the same partition, which grows too
				time.Sleep(time.Second)
				want(t, "ends of the other chain", v.ends.Load(), 4)
				if size := c.Pending(service).Bytes; size > 70<<20 {
					t.Errorf("the chain has %d MiB of calls", size>>20)
				}
			})
		})
	}
}

// withOther adds a service like the first.
func withOther(cfg node.Config) (_ node.Config, otherNote typed.Command[string, none]) {
	other := cfg.Services[0]
	other.Name = "other"
	cfg.Services = append(cfg.Services, other)
	return cfg, typed.Command[string, none]{Service: other.Name, Name: note.Name}
}

func TestRemovalOfAServiceAnswersItsQuestions(t *testing.T) {
	d := new(diary)
	answered := typed.Command[typed.Answer[none], none]{Service: service, Name: "answered", Internal: true}
	cfg, otherNote := withOther(config(3, func() ringcore.Vnode {
		return append(d.vnode().(typed.Methods), answered.By(func(tx *ringcore.Tx, a typed.Answer[none]) (none, error) {
			return none{}, note.Send(tx, "k", fmt.Sprint(a.Tag, " ", a.Problem.Code))
		}))
	}))
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		without := testcluster.Services(cfg.Services[0])
		last := c.LeaderOf(service, "", "k")
		for _, n := range c.Others(last) {
			c.Restart(n, without)
		}
		time.Sleep(10 * time.Second)         // the other service's leases end, so no batch gets in doubt
		c.LeaderOf(service, "", "bystander") // so that no election delays its message
		testcluster.Eventually(t, "the node that has both services leads", func() error {
			return d.try(t, c, "k", func(tx *ringcore.Tx) error {
				for i := range 40 { // to each partition
					tx.Fail(otherNote.Send(tx, fmt.Sprint(i), ""))
				}
				return errors.Join(otherNote.Ask(tx, "k", "", answered, "a"), otherNote.Ask(tx, "k", "", answered, "b"))
			})
		})
		time.Sleep(50 * time.Millisecond)
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.Send(tx, "bystander", "passes") })
		time.Sleep(300 * time.Millisecond)
		if len(do(t, c, read, "bystander", none{})) == 0 {
			t.Error("a message waits behind those for the missing service")
		}

		c.Restart(last, without)
		time.Sleep(5 * time.Second)
		wantNotes(t, c, "k")
		c.Change(admin.ChangeRequest{Kind: "remove-service", Service: otherNote.Service, AcceptLoss: true})
		failOver(c, "k", 3)
		c.AwaitIdle()
		wantNotes(t, c, "k", "a refused", "b refused")
	})
}

// hoarder sets a large timer for a message. A caller sends that, or cancels the timer of the name that follows a minus.
type hoarder struct{}

func (hoarder) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	switch {
	case tx.Deferred():
		tx.At(string(cmd), tx.Now().Add(time.Hour), make([]byte, 1<<20))
	case cmd[0] == '-':
		tx.Cancel(string(cmd[1:]))
	default:
		tx.Send(service, "", []byte("k"), cmd)
	}
	return nil, nil
}

func (hoarder) Query(*ringcore.Tx, []byte) ([]byte, error) { return nil, nil }

func TestMessagesWaitForRoomAtTheirTarget(t *testing.T) {
	cfg := config(1, func() ringcore.Vnode { return hoarder{} })
	cfg.Storage = "memory"
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		command := func(key string, n int) {
			_, err := c.Node(0).Command(t.Context(), service, ringcore.Call{Key: []byte(key), Body: fmt.Append(nil, n)})
			c.Must(err)
		}
		wantCalls := func(timers, messages int64) {
			t.Helper()
			time.Sleep(10 * time.Second)
			if n := c.Pending(service); n.Timers != timers || n.Messages != messages {
				t.Fatalf("%+v, want %d timers and %d messages", n, timers, messages)
			}
		}
		for i := range 258 {
			command("sender", i)
		}
		wantCalls(256, 2)
		command("k", -1)
		wantCalls(256, 1)
	})
}
