package entities

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// A diary notes the deferred commands that reach its key.

type entry struct {
	Text string
	At   time.Time
}

var (
	act     = typed.Command[int, none]{Service: service, Name: "act"}
	note    = typed.Command[string, none]{Service: service, Name: "note", Internal: true}
	gaveUp  = typed.Command[typed.Failure, none]{Service: service, Name: "gave up", Internal: true}
	work    = typed.Task[string, string]{Service: service, Name: "work", Then: note}
	risky   = typed.Task[string, string]{Service: service, Name: "risky", Then: note, Else: gaveUp}
	read    = typed.Query[none, []entry]{Service: service, Name: "read"}
	entries typed.Records[[]entry]
)

// diary is the service, and what its story lets it do.
type diary struct {
	check func(tx *ringcore.Tx, text string) error // after a note is written; optional
	task  func(ctx context.Context, run typed.Run, text string) (string, error)

	mu   sync.Mutex
	acts []func(*ringcore.Tx) error
}

func (d *diary) vnode() ringcore.Vnode {
	write := func(tx *ringcore.Tx, text string) (none, error) {
		all, _, err := entries.Get(tx, tx.Key())
		err = errors.Join(err, entries.Put(tx, tx.Key(), append(all, entry{text, tx.Now()})))
		if err == nil && d.check != nil {
			err = d.check(tx, text)
		}
		return none{}, err
	}
	return typed.Methods{
		act.By(func(tx *ringcore.Tx, i int) (none, error) {
			d.mu.Lock()
			fn := d.acts[i]
			d.mu.Unlock()
			return none{}, fn(tx)
		}),
		note.By(write), work.By(d.task), risky.By(d.task),
		gaveUp.By(func(tx *ringcore.Tx, f typed.Failure) (none, error) {
			text, err := risky.Args(f)
			tx.Fail(err)
			return write(tx, fmt.Sprint(f.Attempts, " ", f.Error, text))
		}),
		read.By(func(tx *ringcore.Tx, _ none) ([]entry, error) {
			all, _, err := entries.Get(tx, tx.Key())
			return all, err
		}),
	}
}

// try runs fn as a command for key.
func (d *diary) try(t *testing.T, c *testcluster.Cluster, key string, fn func(*ringcore.Tx) error) error {
	d.mu.Lock()
	d.acts = append(d.acts, fn)
	i := len(d.acts) - 1
	d.mu.Unlock()
	_, err := act.Do(t.Context(), c.Node(0), key, i)
	return err
}

func (d *diary) run(t *testing.T, c *testcluster.Cluster, key string, fn func(*ringcore.Tx) error) {
	t.Helper()
	if err := d.try(t, c, key, fn); err != nil {
		t.Fatal(err)
	}
}

func wantNotes(t *testing.T, c *testcluster.Cluster, key string, want ...string) []entry {
	t.Helper()
	all := do(t, c, read, key, none{})
	if !slices.EqualFunc(all, want, func(e entry, text string) bool { return e.Text == text }) {
		t.Fatalf("key %s has the notes %v, want %q", key, all, want)
	}
	return all
}

func parkedCalls(t *testing.T, c *testcluster.Cluster) (all []host.DeferredCall) {
	t.Helper()
	_, err := c.Node(0).Cover(t.Context(), service, host.ListDeferred(true, nil), ringcore.CoverOptions{R: ringcore.One}, func(it ringcore.CoverItem) error {
		call, err := host.ParseDeferred(it.Partition, &it.Item)
		all = append(all, call)
		return err
	})
	c.Must(err)
	slices.SortFunc(all, func(a, b host.DeferredCall) int { return a.Time.Compare(b.Time) })
	return all
}

func TestTimersRunInOrderAndOnTime(t *testing.T) {
	d := new(diary)
	eachLayout(t, d.vnode, func(t *testing.T, c *testcluster.Cluster, _ int) {
		base := time.Now()
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			at := func(name string, s time.Duration, text string) error {
				return note.At(tx, name, base.Add(s*time.Second), text)
			}
			defer tx.Cancel("cancelled")
			return errors.Join(at("c", 3, "third"), at("a", 9, "replaced"), at("a", 1, "first"), at("b", 2, "second"), at("cancelled", 1, "no"))
		})
		if err := d.try(t, c, "k", func(tx *ringcore.Tx) error {
			tx.Cancel("b")
			return errors.Join(note.At(tx, "d", base, "undone"), note.Send(tx, "k", "undone"), errors.New("as told"))
		}); err == nil {
			t.Fatal("the command did not fail")
		}
		time.Sleep(10 * time.Second)
		for i, e := range wantNotes(t, c, "k", "first", "second", "third") {
			if late := e.At.Sub(base) - time.Duration(i+1)*time.Second; late < 0 || late > 50*time.Millisecond {
				t.Errorf("the %s timer is %v late", e.Text, late)
			}
		}
		if left := c.Pending(service); left != (host.DeferredStatus{}) {
			t.Errorf("left: %+v", left)
		}
	})
}

func TestTimersNeedNoCaller(t *testing.T) {
	testenv.SlowUnderRace(t)
	for name, fault := range map[string]func(c *testcluster.Cluster){
		"the leader is gone": func(c *testcluster.Cluster) { c.Kill(c.LeaderOf(service, "", "k")) },
		"all lose power": func(c *testcluster.Cluster) {
			all := c.Nodes()
			for _, n := range all {
				c.Kill(n)
			}
			for _, n := range all {
				c.Restart(n)
			}
		},
		"the leader leaves": func(c *testcluster.Cluster) { c.Join(); c.Leave(c.LeaderOf(service, "", "k")) },
	} {
		for _, replicas := range []int{1, 3} {
			if replicas == 1 && name == "the leader is gone" {
				continue
			}
			t.Run(fmt.Sprint(name, "/", replicas), func(t *testing.T) {
				d := new(diary)
				testcluster.Simulate(t, 3, config(replicas, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
					due := time.Now().Add(30 * time.Second)
					d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", due, "rung") })
					fault(c)
					time.Sleep(time.Until(due.Add(5 * time.Second)))
					if late := wantNotes(t, c, "k", "rung")[0].At.Sub(due); late < 0 || late > time.Second {
						t.Errorf("the timer is %v late", late)
					}
				})
			})
		}
	}
}

func TestFailingCommandsAreRetriedAndParked(t *testing.T) {
	var mended atomic.Bool
	var tries atomic.Int32
	d := &diary{check: func(_ *ringcore.Tx, text string) error {
		switch {
		case mended.Load():
		case text == "hopeless":
			return typed.Permanent(errors.New("no such account"))
		case text == "broken" && tries.Add(1)%2 == 0:
			panic("as told")
		case text == "broken":
			return errors.New("as told")
		}
		return nil
	}}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(30 * time.Minute)
		d.run(t, c, "from", func(tx *ringcore.Tx) (err error) {
			for _, text := range []string{"before", "broken", "hopeless", "after"} {
				err = errors.Join(err, note.Send(tx, "k", text))
			}
			return err
		})
		if n := c.Pending(service); n.Parked != 1 || n.Timers != 1 || n.Messages != 0 {
			t.Fatalf("at first: %+v", n)
		}
		wantNotes(t, c, "k", "before", "after")
		time.Sleep(10 * time.Minute)
		parked := parkedCalls(t, c)
		if len(parked) != 2 || parked[0].Error != "no such account" || parked[1].Tries != 10 || tries.Load() != 10 || string(parked[1].Key) != "k" {
			t.Fatalf("parked after %d tries: %+v", tries.Load(), parked)
		}
		mended.Store(true)
		for i, want := range []error{nil, nil, ringcore.ErrNotFound} {
			if _, err := c.Node(0).Command(t.Context(), service, parked[min(i, 1)].Unpark(i == 0)); !errors.Is(err, want) {
				t.Errorf("unpark %d: %v, want %v", i, err, want)
			}
		}
		if left := c.Pending(service); left != (host.DeferredStatus{}) {
			t.Errorf("left: %+v", left)
		}
		wantNotes(t, c, "k", "before", "after", "broken")
	})
}

func TestTaskRunsAgainUnderItsID(t *testing.T) {
	var mu sync.Mutex
	var runs []typed.Run
	var cancelled atomic.Bool
	d := &diary{task: func(ctx context.Context, run typed.Run, text string) (string, error) {
		mu.Lock()
		runs = append(runs, run)
		n := len(runs)
		mu.Unlock()
		switch n {
		case 1:
			<-ctx.Done()
			cancelled.Store(true)
			return "from the old leader", nil
		case 2:
			return "", errors.New("as told")
		}
		time.Sleep(20 * time.Second)
		return text, ctx.Err()
	}}
	testcluster.Simulate(t, 3, config(3, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return work.Start(tx, "paid") })
		time.Sleep(10 * time.Second)
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.Send(tx, "k", "meanwhile") })
		time.Sleep(time.Second)
		c.Isolate(c.LeaderOf(service, "", "k"))
		time.Sleep(40 * time.Second)
		if !cancelled.Load() {
			t.Error("the task of the leader that is disconnected goes on")
		}
		c.Heal()
		c.Settle()
		wantNotes(t, c, "k", "meanwhile", "paid")
		mu.Lock()
		defer mu.Unlock()
		id := runs[0].ID
		wanted := []typed.Run{{Key: "k", ID: id, Attempt: 1}, {Key: "k", ID: id, Attempt: 1, Interrupted: 1}, {Key: "k", ID: id, Attempt: 2, Interrupted: 1}}
		if id == "" || !slices.Equal(runs, wanted) {
			t.Errorf("runs: %+v", runs)
		}
	})
}

func TestTaskThatFailsForGood(t *testing.T) {
	d := &diary{task: func(context.Context, typed.Run, string) (string, error) {
		return "", typed.Permanent(errors.New("card declined"))
	}}
	eachLayout(t, d.vnode, func(t *testing.T, c *testcluster.Cluster, _ int) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return errors.Join(work.Start(tx, ""), risky.Start(tx, " for 5")) })
		c.AwaitIdle()
		wantNotes(t, c, "k", "1 card declined for 5")
		if parked := parkedCalls(t, c); len(parked) != 1 || parked[0].Kind != "task" {
			t.Errorf("parked: %+v", parked)
		}
	})
}

func TestTargetThatIsDownHoldsUpOnlyItsOwnMessages(t *testing.T) {
	d := new(diary)
	testcluster.Simulate(t, 3, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		var keys [3]string
		for i := 0; slices.Contains(keys[:], ""); i++ {
			keys[slices.Index(c.Nodes(), c.LeaderOf(service, "", fmt.Sprint(i)))] = fmt.Sprint(i)
		}
		down := c.Node(2)
		c.Kill(down)
		for _, text := range []string{"1", "2"} {
			d.run(t, c, keys[0], func(tx *ringcore.Tx) error {
				return errors.Join(note.Send(tx, keys[2], text), note.Send(tx, keys[1], text))
			})
		}
		time.Sleep(100 * time.Millisecond)
		wantNotes(t, c, keys[1], "1", "2")
		time.Sleep(20 * time.Second)
		if n := c.Pending(service); n.Messages != 2 || n.Backlog < 20*time.Second {
			t.Errorf("while it is down: %+v", n)
		}
		c.Restart(down)
		time.Sleep(10 * time.Second)
		wantNotes(t, c, keys[2], "1", "2")
	})
}

// During a rollout, a command that the node lacks has not failed. A message keeps its place meanwhile.
// Messages wait while their service is only missing from the program, and go with it when it is removed.
func TestMessagesForARemovedService(t *testing.T) {
	d := &diary{check: func(*ringcore.Tx, string) error { return ringcore.Errorf(wire.NotSupported, "not yet") }}
	cfg := config(1, d.vnode)
	other := cfg.Services[0]
	other.Name = "other"
	cfg.Services = append(cfg.Services, other)
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			return typed.Command[string, none]{Service: other.Name, Name: note.Name}.Send(tx, "k", "")
		})
		c.Restart(c.Node(0), testcluster.Services(cfg.Services[0]))
		time.Sleep(10 * time.Second)
		want(t, "while the service is missing", c.Pending(service).Messages, 1)
		c.Change(admin.ChangeRequest{Kind: "remove-service", Service: other.Name, AcceptLoss: true})
		time.Sleep(10 * time.Second)
		want(t, "after its removal", c.Pending(service), host.DeferredStatus{})
	})
}

func TestLackingMethodIsAwaited(t *testing.T) {
	var upgraded atomic.Bool
	d := &diary{check: func(_ *ringcore.Tx, text string) error {
		if strings.HasPrefix(text, "new") && !upgraded.Load() {
			return ringcore.Errorf(wire.NotSupported, "there is no such command here")
		}
		return nil
	}}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(30 * time.Minute)
		d.run(t, c, "t", func(tx *ringcore.Tx) error {
			return errors.Join(note.Send(tx, "k", "1"), note.Send(tx, "k", "new"), note.Send(tx, "k", "2"), note.At(tx, "", time.Time{}, "new timer"))
		})
		time.Sleep(11 * time.Minute)
		wantNotes(t, c, "k", "1")
		upgraded.Store(true)
		time.Sleep(15 * time.Second)
		wantNotes(t, c, "k", "1", "new", "2")
		wantNotes(t, c, "t", "new timer")
	})
}

// The messages of a batch are commands like others: each sees those before it, and no hidden record.
func TestMessageSeesTheOnesBeforeIt(t *testing.T) {
	d := &diary{check: func(tx *ringcore.Tx, text string) error {
		n := 0
		tx.Ascend(nil, func(key []byte, _ ringcore.Record) bool {
			if string(key) != "k" {
				n++
			}
			return true
		})
		if tx.Put([]byte("\xff\xff\xff\xff\xff"+text), nil); fmt.Sprint(n) != text { // after the hidden ones
			return typed.Permanent(fmt.Errorf("%d records", n))
		}
		return note.At(tx, text, time.Now().Add(time.Hour), "")
	}}
	eachLayout(t, d.vnode, func(t *testing.T, c *testcluster.Cluster, _ int) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			return errors.Join(note.Send(tx, "k", "0"), note.Send(tx, "k", "1"), note.Send(tx, "k", "2"))
		})
		c.AwaitIdle()
		wantNotes(t, c, "k", "0", "1", "2")
	})
}

// An hourly job, for as many runs as a month has, with a message and a task each time.
func TestRecurringJobLeavesNoGrowingState(t *testing.T) {
	const month = 30 * 24
	var left atomic.Int32
	left.Store(month)
	d := &diary{task: func(context.Context, typed.Run, string) (string, error) { return "result", nil }}
	d.check = func(tx *ringcore.Tx, text string) error {
		if tx.Delete(tx.Key()); text != "job" || left.Add(-1) == 0 {
			return nil
		}
		return errors.Join(note.At(tx, "job", tx.Now().Add(200*time.Millisecond), text), note.Send(tx, "other", "message"), work.Start(tx, ""))
	}
	cfg := config(1, d.vnode)
	cfg.Storage, cfg.CompareEvery = "memory", 10*time.Second
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "job", time.Now(), "job") })
		time.Sleep(month*200*time.Millisecond + 30*time.Second)
		records := int64(0)
		for _, size := range c.Node(0).Parts().Vnodes.Sizes()[service] {
			records += size.Records // with tombstones
		}
		if left.Load() != 0 || records > 4 { // two states, a head and an inbox
			t.Errorf("%d runs are missing, and %d records are left", left.Load(), records)
		}
	})
}

type blindVnode struct{ ringcore.Vnode }

func (blindVnode) Blind([]byte) bool { return true }

func TestDeferredCallsAreRefusedWithTheCause(t *testing.T) {
	d := new(diary)
	cfg := config(1, d.vnode)
	cfg.Storage = "memory"
	cfg.Services = append(cfg.Services, ringcore.Service{Name: "blind", New: func(ringcore.Partition) ringcore.Vnode { return blindVnode{d.vnode()} }})
	later := time.Now().AddDate(300, 0, 0)
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		want := func(what string, err error, code wire.Code, text string) {
			t.Helper()
			if !errors.Is(err, &wire.Error{Code: code}) || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v, want %v with %q", what, err, code, text)
			}
		}
		try := func(fn func(*ringcore.Tx) error) error { return d.try(t, c, "k", fn) }
		in := func(name string) typed.Command[string, none] { other := note; other.Service = name; return other }
		_, err := note.Do(t.Context(), c.Node(0), "k", "")
		want("an internal command", err, wire.Refused, "internal")
		want("a message to a leaderless service", try(func(tx *ringcore.Tx) error { return in("blind").Send(tx, "k", "") }), wire.Refused, "not exact")
		want("a message to no service", try(func(tx *ringcore.Tx) error { return in("typo").Send(tx, "k", "") }), wire.NotSupported, "typo")
		want("a timer of another service", try(func(tx *ringcore.Tx) error { return in("blind").At(tx, "", later, "") }), wire.BadRequest, "use Send")
		want("a long message", try(func(tx *ringcore.Tx) error { return note.Send(tx, "k", strings.Repeat("x", 1<<20)) }), wire.TooLarge, "pass its key")
		want("a reserved key", try(func(tx *ringcore.Tx) error { tx.Put([]byte("\xff\xff\xff\xffringcores"), nil); return nil }), wire.BadRequest, "reserved")

		blindAct := act
		blindAct.Service = "blind"
		_, err = blindAct.Do(t.Context(), c.Node(0), "k", 3)
		want("a message from a leaderless service", err, wire.Refused, "need an exact service")

		timer := func(i int) error {
			return try(func(tx *ringcore.Tx) error { tx.At(fmt.Sprint(i), later, make([]byte, 1<<20)); return nil })
		}
		small := func(tx *ringcore.Tx) error { tx.At("small", later, nil); return nil }
		c.Must(try(small))
		for i := range 64 {
			c.Must(timer(i))
		}
		c.Must(try(small))
		want("too many timers", timer(64), wire.Overload, "64 MiB")
		c.Must(try(func(tx *ringcore.Tx) error { tx.Cancel("small"); tx.At("renamed", later, nil); return nil }))
		c.Must(try(func(tx *ringcore.Tx) error { tx.Cancel("0"); return nil }))
		c.Must(timer(64))
	})
}

func TestDeferredCallsWaitForTheCapability(t *testing.T) {
	d := new(diary)
	cfg := config(1, d.vnode)
	cfg.Hold = map[string]int{metadata.DeferredCapability: 0}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		err := d.try(t, c, "k", func(tx *ringcore.Tx) error { return note.Send(tx, "k", "") })
		if !errors.Is(err, ringcore.ErrNotSupported) || !strings.Contains(err.Error(), "upgrade all members") {
			t.Error(err)
		}
	})
}

func TestBacklogOfSlowCommandsIsWorkedOff(t *testing.T) {
	const n = 128
	for _, kind := range []string{"timers", "messages", "results"} {
		t.Run(kind, func(t *testing.T) {
			d := &diary{task: func(context.Context, typed.Run, string) (string, error) { return "", nil }}
			d.check = func(*ringcore.Tx, string) error { time.Sleep(400 * time.Millisecond); return nil }
			testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
				d.run(t, c, "k", func(tx *ringcore.Tx) error {
					for i := range n {
						switch kind {
						case "timers":
							tx.Fail(note.At(tx, fmt.Sprint(i), time.Time{}, ""))
						case "messages":
							tx.Fail(note.Send(tx, "k", ""))
						default:
							tx.Fail(work.Start(tx, ""))
						}
					}
					return nil
				})
				time.Sleep(time.Minute)
				wantNotes(t, c, "k", make([]string, n)...)
			})
		})
	}
}

// A leader that handed over meanwhile would leave the call to the next, for ever.
func TestCallThatOutlastsTheDeadlineIsCommitted(t *testing.T) {
	d := &diary{check: func(*ringcore.Tx, string) error { time.Sleep(6 * time.Second); return nil }}
	eachLayout(t, d.vnode, func(t *testing.T, c *testcluster.Cluster, _ int) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			return errors.Join(note.At(tx, "", time.Time{}, "timer"), note.Send(tx, "k", "message"))
		})
		for range 20 { // callers wait behind it, and fail
			time.Sleep(time.Second)
			_ = d.try(t, c, "k", func(*ringcore.Tx) error { return nil })
		}
		wantNotes(t, c, "k", "timer", "message")
	})
}

func TestLargeTasksThatFailTogetherAreParked(t *testing.T) {
	testenv.SlowUnderRace(t)
	const n = 16
	var end chan struct{}
	d := &diary{task: func(context.Context, typed.Run, string) (string, error) {
		<-end
		return "", typed.Permanent(errors.New("as told"))
	}}
	d.check = func(*ringcore.Tx, string) error { // the outcomes gather while this step runs
		close(end)
		time.Sleep(10 * time.Millisecond)
		return nil
	}
	testcluster.Simulate(t, 3, config(3, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		end = make(chan struct{})
		for range n {
			d.run(t, c, "k", func(tx *ringcore.Tx) error { return work.Start(tx, strings.Repeat("x", 600<<10)) })
		}
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", tx.Now().Add(time.Second), "") })
		time.Sleep(5 * time.Second)
		if left := c.Pending(service); left.Tasks != 0 || left.Parked < n {
			t.Errorf("left: %+v", left)
		}
	})
}

// An older node passes on a client's flags that it does not know.
func TestDeliveryWaitsForTheCapability(t *testing.T) {
	cfg := config(1, new(diary).vnode)
	cfg.Hold = map[string]int{metadata.DeferredCapability: 0}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		const from, id, owner, cmd = "\x00\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00\x00\x01", "\x00\x01k", "\x01x"
		call := wire.Call{Key: []byte("k"), Flags: wire.CallDeliver, Body: []byte("D" + from + id + owner + cmd)}
		_, err := c.Node(0).Command(t.Context(), service, call)
		if !errors.Is(err, ringcore.ErrNotSupported) || !strings.Contains(err.Error(), "upgrade all members") {
			t.Error(err)
		}
	})
}

func TestLackingMethodIsAwaitedForAnHour(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	lacking := ringcore.Errorf(wire.NotSupported, "there is no such command here")
	d := &diary{task: func(context.Context, typed.Run, string) (string, error) { return "", lacking }}
	d.check = func(_ *ringcore.Tx, text string) error {
		if text == "new" {
			return lacking
		}
		return nil
	}
	cfg := config(1, d.vnode)
	cfg.Storage = "memory"
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(3 * time.Hour)
		d.run(t, c, "t", func(tx *ringcore.Tx) error {
			return errors.Join(note.Send(tx, "k", "new"), note.Send(tx, "k", "behind"), work.Start(tx, ""),
				note.At(tx, "", tx.Now().Add(time.Hour), "new")) // its hour begins when it is due
		})
		time.Sleep(59 * time.Minute)
		wantNotes(t, c, "k")
		time.Sleep(21 * time.Minute)
		wantNotes(t, c, "k", "behind")
		if parked := parkedCalls(t, c); len(parked) != 1 || parked[0].Kind != "task" {
			t.Errorf("parked after 80 minutes: %+v", parked)
		}
		time.Sleep(50 * time.Minute)
		if parked := parkedCalls(t, c); len(parked) != 3 {
			t.Errorf("parked in the end: %+v", parked)
		}
	})
}

// These are the codes with which the toolkit would have a call wait for ever.
func TestCommandThatFailsWithTheToolkitsCodesIsParked(t *testing.T) {
	codes := []wire.Code{wire.Corrupt, wire.Unavailable, wire.Moved, wire.DiskFull}
	d := &diary{check: func(tx *ringcore.Tx, text string) error {
		if text != "good" {
			tx.Fail(ringcore.Errorf(codes[len(text)], "as told"))
		}
		return nil
	}}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(30 * time.Minute)
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			for i := range codes {
				text := strings.Repeat("x", i)
				tx.Fail(errors.Join(note.At(tx, text, time.Time{}, text), note.Send(tx, "k", text)))
			}
			return note.Send(tx, "k", "good")
		})
		time.Sleep(10 * time.Minute)
		wantNotes(t, c, "k", "good")
		if parked := parkedCalls(t, c); len(parked) != 2*len(codes) {
			t.Errorf("parked: %+v", parked)
		}
	})
}

func TestTimerThatNeedsRoomHoldsUpNoOthers(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for _, replicas := range []int{1, 3} {
		d := new(diary)
		testcluster.Simulate(t, replicas, config(replicas, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
			c.Limit(30 * time.Minute)
			d.run(t, c, "k", func(tx *ringcore.Tx) error { tx.Put([]byte("old"), nil); return nil })
			var runs atomic.Int32
			d.run(t, c, "k", func(tx *ringcore.Tx) error {
				d.mu.Lock()
				defer d.mu.Unlock()
				d.acts = append(d.acts, func(tx *ringcore.Tx) error { runs.Add(1); tx.Delete([]byte("old")); return nil })
				due := tx.Now().Add(time.Minute)
				return errors.Join(note.At(tx, "put", due, "rung"), act.At(tx, "delete", due, len(d.acts)-1))
			})
			for _, n := range c.Nodes() {
				c.FillDisk(n)
			}
			time.Sleep(11 * time.Minute)
			if left := c.Pending(service); runs.Load() != 1 || left.Timers == 0 || left.Parked != 0 {
				t.Errorf("on %d full disks: %d deletions, and left: %+v", replicas, runs.Load(), left)
			}
			c.Heal()
			time.Sleep(time.Minute)
			wantNotes(t, c, "k", "rung")
		})
	}
}
