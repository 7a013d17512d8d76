package entities

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/typed"
)

const handlerLimit = 8 * time.Second

// withHangs runs a story whose handlers may call hang, which returns when the story has ended or calls release.
func withHangs(t *testing.T, nodes int, cfg func(hang func()) node.Config, story func(t *testing.T, c *testcluster.Cluster, release func())) {
	var released atomic.Pointer[context.Context] // made in the bubble
	settings := cfg(func() { <-(*released.Load()).Done() })
	settings.HandlerLimit = handlerLimit
	testcluster.Simulate(t, nodes, settings, func(t *testing.T, c *testcluster.Cluster) {
		ctx, release := context.WithCancel(context.Background())
		defer release()
		released.Store(&ctx)
		story(t, c, release)
	})
}

// neighbour returns another key of key's partition.
func neighbour(c *testcluster.Cluster, key string) string {
	r := c.Node(0).Parts().Meta.Ring()
	for i := 0; ; i++ {
		if other := testcluster.Key(i); r.Locate("", []byte(other)) == r.Locate("", []byte(key)) {
			return other
		}
	}
}

// awaitWarning waits until the status has all the words in its warnings.
func awaitWarning(t *testing.T, c *testcluster.Cluster, limit time.Duration, words ...string) {
	t.Helper()
	testcluster.Within(t, limit, "the warning", func() error {
		s, err := c.Node(0).Admin().Status(t.Context())
		return errors.Join(err, testcluster.Mentions(s.Warnings, words...))
	})
}

func TestDeferredCommandThatHangsIsParked(t *testing.T) {
	for _, layout := range []struct {
		kind     string
		replicas int
	}{{"timer", 3}, {"message", 1}, {"result", 1}} {
		t.Run(layout.kind, func(t *testing.T) {
			var returned atomic.Bool
			d := &diary{task: func(_ context.Context, _ typed.Run, text string) (string, error) { return text, nil }}
			withHangs(t, layout.replicas, func(hang func()) node.Config {
				d.check = func(tx *ringcore.Tx, text string) error {
					if text == "hang" {
						hang()
						tx.Put(tx.Key(), []byte("too late"))
						returned.Store(true)
					}
					return nil
				}
				return config(layout.replicas, d.vnode)
			}, func(t *testing.T, c *testcluster.Cluster, release func()) {
				began := time.Now()
				d.run(t, c, "k", func(tx *ringcore.Tx) error {
					later := note.At(tx, "later", tx.Now().Add(time.Second), "later")
					switch layout.kind {
					case "timer":
						return errors.Join(later, note.At(tx, "now", time.Time{}, "hang"))
					case "message":
						return errors.Join(later, note.Send(tx, "k", "hang"))
					}
					return errors.Join(later, work.Start(tx, "hang"))
				})
				c.AwaitLevel(c.Node(0), admin.Degraded, layout.kind, `"note"`, "service svc", `key "k"`, "hangs")
				if took := time.Since(began); took > 7*time.Second {
					t.Errorf("the status has named it after %s", took)
				}
				awaitWarning(t, c, handlerLimit, "has parked calls (1)", "still runs")
				c.AwaitHealthy()
				c.Must(testcluster.Mentions(parkedCalls(t, c)[0].Error, "--handler-limit", `key "k"`))
				release()
				d.run(t, c, neighbour(c, "k"), func(*ringcore.Tx) error { return nil })
				time.Sleep(time.Second)
				wantNotes(t, c, "k", "later")
				if returned.Load() {
					t.Error("the abandoned command has gone on after a write")
				}
			})
		})
	}
}

// A leader that handed over between the handler's end and the commit would lose the outcome.
func TestAbandonedTimerIsNotBegunAgain(t *testing.T) {
	slowLog := slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.String() == "deferred call failed" {
			time.Sleep(500 * time.Millisecond)
		}
		return a
	}})
	var begun atomic.Int32
	d := new(diary)
	withHangs(t, 3, func(hang func()) node.Config {
		d.check = func(*ringcore.Tx, string) error {
			begun.Add(1)
			hang()
			return nil
		}
		cfg := config(3, d.vnode)
		cfg.Logger = slog.New(slowLog)
		return cfg
	}, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "now", time.Time{}, "hang") })
		awaitWarning(t, c, 2*handlerLimit, "has parked calls (1)")
		if n := begun.Load(); n != 1 {
			t.Errorf("the timer was begun %d times, want once", n)
		}
	})
}

// A command that never stops using its Tx is ended there.
func TestCommandThatSpinsIsAbandoned(t *testing.T) {
	d := new(diary)
	withHangs(t, 1, func(func()) node.Config { return config(1, d.vnode) }, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		ended := make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		d.acts = append(d.acts, func(tx *ringcore.Tx) error {
			defer close(ended)
			for {
				tx.Put(tx.Key(), []byte("no list"))
				time.Sleep(30 * time.Millisecond)
			}
		})
		_, err := act.Do(ctx, c.Node(0), "k", 0)
		c.WantError(err, `command "act"`, "abandoned", "nothing was written")
		<-ended
		wantNotes(t, c, "k")
	})
}

// A caller that repeats a command that hangs does not stop the partition again, and a node stops although one hangs.
func TestCommandThatHangsCostsOneCall(t *testing.T) {
	d := new(diary)
	withHangs(t, 1, func(hang func()) node.Config {
		d.acts = append(d.acts, func(*ringcore.Tx) error { hang(); return nil })
		return config(1, d.vnode)
	}, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		_, _ = act.Do(t.Context(), c.Node(0), "k", 0)
		awaitWarning(t, c, handlerLimit, `command "act"`, "still runs")
		_, err := act.Do(t.Context(), c.Node(0), "k", 0)
		c.WantError(err, "an equal call is not begun")
		d.run(t, c, "k", func(*ringcore.Tx) error { return nil })

		n := c.Node(0)
		c.Stop(n)
		n = c.Restart(n, func(s *testcluster.Spec) { s.HandlerLimit = -1 })
		_, _ = act.Do(t.Context(), n, "k", 0)
		began := time.Now()
		c.Stop(n)
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("the node has stopped after %s", took)
		}
	})
}

// hooked is a service in which one of the handlers hangs, once it is armed.
type hooked struct {
	typed.Methods
	at func(hook string)
}

var (
	peek = typed.Query[bool, none]{Service: service, Name: "peek"}
	poke = typed.Command[none, none]{Service: service, Name: "poke"}
	walk = typed.Cover[none, none]{Service: service, Name: "walk"}
)

func (h hooked) Opened(context.Context) error             { h.at("Opened"); return nil }
func (h hooked) Lead(context.Context, *ringcore.Tx) error { h.at("Lead"); return nil }
func (h hooked) HandoffStarting(ring.NodeID) error        { h.at("HandoffStarting"); return nil }
func (h hooked) Close() error                             { h.at("Close"); return nil }

// hookedConfig has the handler that armed names hang, once.
func hookedConfig(armed *atomic.Value) func(hang func()) node.Config {
	return func(hang func()) node.Config {
		at := func(hook string) {
			if armed.CompareAndSwap(hook, "") {
				hang()
			}
		}
		return config(1, func() ringcore.Vnode {
			return hooked{typed.Methods{
				poke.By(func(tx *ringcore.Tx, _ none) (none, error) { tx.Put(tx.Key(), []byte("1")); return none{}, nil }),
				peek.By(func(_ *ringcore.Tx, hangs bool) (none, error) {
					if hangs {
						hang()
					}
					return none{}, nil
				}),
				walk.By(func(none, []byte, ringcore.Record) (none, bool, error) { at("walk"); return none{}, true, nil }),
			}, at}
		})
	}
}

func TestQueryThatHangsStopsNoOtherCall(t *testing.T) {
	withHangs(t, 1, hookedConfig(new(atomic.Value)), func(t *testing.T, c *testcluster.Cluster, _ func()) {
		do(t, c, poke, "k", none{})
		for name, caller := range map[string]typed.Caller{"node": c.Node(0), "client": typed.Client(c.Client(client.Config{}))} {
			ask := func(hangs bool) error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := peek.Do(ctx, caller, "k", hangs)
				return err
			}
			c.Must(ask(false))
			began := time.Now()
			if err := ask(true); err == nil || time.Since(began) > 2*time.Second {
				t.Errorf("through the %s: %v after %s", name, err, time.Since(began))
			}
			for range 8 { // so that each of a client's connections is used
				c.Must(ask(false))
			}
		}
		c.AwaitLevel(c.Node(0), admin.Degraded, `query "peek"`, `key "k"`)
		c.AwaitHealthy()
	})
}

func TestHookThatHangsIsAbandoned(t *testing.T) {
	for hook, provoke := range map[string]func(*testing.T, *testcluster.Cluster){
		"Lead":   func(t *testing.T, c *testcluster.Cluster) { _, _ = poke.Do(t.Context(), c.Node(0), "other", none{}) },
		"Opened": func(t *testing.T, c *testcluster.Cluster) { _, _ = poke.Do(t.Context(), c.Node(0), "other", none{}) },
		"walk":   func(t *testing.T, c *testcluster.Cluster) { _, _ = walk.All(t.Context(), c.Node(0), none{}) },
		"HandoffStarting": func(_ *testing.T, c *testcluster.Cluster) {
			first := c.Node(0)
			c.Join()
			c.Leave(first)
		},
		"Close": func(_ *testing.T, c *testcluster.Cluster) {
			n := c.Node(0)
			c.Stop(n)
			c.Restart(n)
		},
	} {
		t.Run(hook, func(t *testing.T) {
			armed := new(atomic.Value)
			withHangs(t, 1, hookedConfig(armed), func(t *testing.T, c *testcluster.Cluster, _ func()) {
				do(t, c, poke, "k", none{})
				armed.Store(hook)
				provoke(t, c)
				if armed.Load() != "" {
					t.Fatal("it was not called")
				}
				if hook != "Close" && hook != "HandoffStarting" { // their nodes have stopped
					awaitWarning(t, c, handlerLimit, fmt.Sprintf("%q", hook), "still runs")
				}
				do(t, c, poke, "k", none{})
			})
		})
	}
}

// Tasks that ignore their context hold up no resize, and a leave only until the task limit.
func TestTaskThatIgnoresItsContext(t *testing.T) {
	d := new(diary)
	withHangs(t, 2, func(hang func()) node.Config {
		d.task = func(context.Context, typed.Run, string) (string, error) { hang(); return "", nil }
		cfg := config(1, d.vnode)
		cfg.TaskLimit = 20 * time.Second
		return cfg
	}, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return work.Start(tx, "") })
		c.Resize(16)
		c.Resize(32)
		c.Leave(c.LeaderOf(service, "", "k"))
	})
}

// These have no Else.
func TestTasksThatHangAreParked(t *testing.T) {
	const taskLimit = 30 * time.Second
	d := new(diary)
	withHangs(t, 1, func(hang func()) node.Config {
		d.task = func(_ context.Context, _ typed.Run, text string) (string, error) {
			if text == "hang" {
				hang()
			}
			return text, nil
		}
		cfg := config(1, d.vnode)
		cfg.TaskLimit = taskLimit
		return cfg
	}, func(t *testing.T, c *testcluster.Cluster, release func()) {
		for range 16 {
			d.run(t, c, "k", func(tx *ringcore.Tx) error { return work.Start(tx, "hang") })
		}
		other := neighbour(c, "k")
		d.run(t, c, other, func(tx *ringcore.Tx) error { return work.Start(tx, "done") })
		awaitWarning(t, c, 6*time.Second, `task "work"`, "service svc", `key "k"`)
		time.Sleep(handlerLimit)
		wantNotes(t, c, other, "done") // they have given up their places

		awaitWarning(t, c, taskLimit, "has parked calls (16)")
		release()
		time.Sleep(time.Second)
		wantNotes(t, c, "k") // their results come too late
	})
}
