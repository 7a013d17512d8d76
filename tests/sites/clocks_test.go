package sites

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const year = 365 * 24 * time.Hour

// An alarm rings At a time or, if that is zero, after alarmTime by Tx.Now.
type alarm struct{ At time.Time }

const alarmTime = 3 * time.Second

var (
	setAlarm  = typed.Command[alarm, none]{Service: "alarms", Name: "set"}
	ringAlarm = typed.Command[none, none]{Service: "alarms", Name: "ring", Internal: true}
	hasRung   = typed.Query[none, bool]{Service: "alarms", Name: "rung"}
	rung      typed.Records[bool]
)

var withAlarms = node.Config{Partitions: 8, Services: []ringcore.Service{{Name: "alarms", New: func(ringcore.Partition) ringcore.Vnode {
	return typed.Methods{
		setAlarm.By(func(tx *ringcore.Tx, a alarm) (none, error) {
			if a.At.IsZero() {
				a.At = tx.Now().Add(alarmTime)
			}
			return none{}, errors.Join(rung.Put(tx, tx.Key(), false), ringAlarm.At(tx, "alarm", a.At, none{}))
		}),
		ringAlarm.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, rung.Put(tx, tx.Key(), true) }),
		hasRung.By(func(tx *ringcore.Tx, _ none) (bool, error) {
			has, _, err := rung.Get(tx, tx.Key())
			return has, err
		}),
	}
}}}}

// setClocks sets the clocks of all nodes while they run.
func (s *site) setClocks(skew time.Duration) {
	s.Logf("all clocks are off by %v", skew)
	for _, n := range s.Nodes() {
		s.Machine(n).SetClock(skew)
	}
	time.Sleep(300 * time.Millisecond)
}

// bootWith stops all nodes, and starts them with their clocks set.
func (s *site) bootWith(skew time.Duration) {
	s.Logf("all nodes start with clocks that are off by %v", skew)
	nodes := s.Nodes()
	for _, n := range nodes {
		s.Crash(n)
		s.Machine(n).SetClock(skew)
	}
	for _, n := range nodes {
		_, err := s.TryRestart(n)
		s.Must(err)
	}
	s.AwaitHealthy()
}

// modes are buckets of each mode.
var modes = []string{"exact", "quorum", "siblings"}

func (s *site) setUpModes() {
	for _, mode := range modes {
		s.setBucket(mode, wire.BucketChange{Exact: new(wire.SwitchOf(mode == "exact")), Siblings: new(mode == "siblings")})
	}
}

// overwrite gives a key of each mode a value, and adds one of that name.
func (s *site) overwrite(value string) {
	s.t.Helper()
	nodes := s.Nodes()
	for i, mode := range modes {
		store := nodes[(i+len(value))%len(nodes)].KV()
		old, err := store.Get(s.t.Context(), mode, []byte("k"), kv.Options{})
		if !errors.Is(err, kv.ErrNotFound) {
			s.Must(err)
		}
		var o kv.Options
		if mode == "siblings" {
			o.Context = old.Context
		}
		s.Must(store.Put(s.t.Context(), mode, []byte("k"), []byte(value), o))
		s.Must(put(s.t.Context(), nodes[0], mode, value, value))
	}
	s.wantWritten(value)
}

// wantWritten checks the results of overwrite, for values in their order.
func (s *site) wantWritten(values ...string) {
	s.t.Helper()
	want := map[string]string{"k": values[len(values)-1]}
	for _, value := range values {
		want[value] = value
	}
	for _, mode := range modes {
		for key, value := range want {
			o, err := s.Node(0).KV().Get(s.t.Context(), mode, []byte(key), kv.Options{})
			if err != nil || string(o.Value) != value || len(o.Siblings) > 1 {
				s.t.Fatalf("%s of bucket %s is %q with %d siblings, want %q: %v", key, mode, o.Value, len(o.Siblings), value, err)
			}
		}
	}
}

// wantPunctual checks timers by both clocks, and the expiry of values.
func (s *site) wantPunctual() {
	s.t.Helper()
	ctx, n := s.t.Context(), s.Node(0)
	due := s.Machine(n).Now().Add(alarmTime).Round(0)
	brief := fmt.Append(nil, due)
	alarms := map[string]alarm{"by Tx.Now": {}, "by the wall clock": {due}}
	for key, a := range alarms {
		testcluster.Eventually(s.t, "set a timer", func() error { _, err := setAlarm.Do(ctx, n, key, a); return err })
	}
	for _, mode := range modes {
		s.Must(n.KV().Put(ctx, mode, brief, nil, kv.Options{Expires: due}))
	}
	for _, over := range []bool{false, true} {
		time.Sleep(alarmTime * 2 / 3)
		for key := range alarms {
			if has, err := hasRung.Do(ctx, n, key, none{}); err != nil || has != over {
				s.t.Fatalf("the timer %s has fired: %v, and its time is over: %v; %v", key, has, over, err)
			}
		}
		for _, mode := range modes {
			if _, err := n.KV().Get(ctx, mode, brief, kv.Options{}); errors.Is(err, kv.ErrNotFound) != over {
				s.t.Fatalf("the time of a value in bucket %s is over: %v, and a get says %v", mode, over, err)
			}
		}
	}
}

func (s *site) wantWarning(words ...string) {
	s.t.Helper()
	status, err := s.Node(0).Admin().Status(s.t.Context())
	s.Must(err)
	s.Must(testcluster.Mentions(status.Warnings, words...))
}

func TestTimeFollowsAllClocks(t *testing.T) {
	simulate(t, 3, withAlarms, func(_ *testing.T, a *site) {
		a.setUpModes()
		a.overwrite("before")
		for skew, way := range map[time.Duration]string{-time.Hour: "back by 1h0m0s", time.Hour: "forward by 1h0m0s"} {
			a.setClocks(skew)
			a.wantPunctual()
			a.wantWarning(way)
			a.overwrite(way)
			a.setClocks(0)
			a.overwrite("after " + way)
		}
		a.bootWith(year)
		a.wantWarning("365 days after their last write")
		a.wantPunctual()
		a.overwrite("next year")
		a.bootWith(0)
		a.overwrite("this year")
		a.wantPunctual()
	})
}

// Clocks that are far ahead for some seconds expire nothing.
func TestFarStepIsTakenOnlyIfItLasts(t *testing.T) {
	simulate(t, 1, withAlarms, func(t *testing.T, a *site) {
		a.setUpModes()
		a.Must(a.Node(0).KV().Put(t.Context(), testcluster.Bucket, []byte("k"), []byte("v"), kv.Options{Expires: time.Now().Add(time.Hour)}))
		time.Sleep(time.Second) // a node takes the clock of its first tick for the one that it has started with
		a.setClocks(year)
		a.wantWarning("365 days ahead of the cluster's time", "set them now")
		time.Sleep(10 * time.Second)
		a.WantGet("k", "v")
		a.setClocks(0)
		a.wantPunctual()

		a.setClocks(year)
		time.Sleep(time.Minute)
		a.wantWarning("forward by 365 days")
		a.wantPunctual()
		a.setClocks(0)
		time.Sleep(2 * time.Minute) // a sweep
		a.WantGet("k", "v")
	})
}

// An older member takes stamps for the time, so the others wait for its upgrade.
func TestTimeDoesNotStepBesideAnOlderMember(t *testing.T) {
	simulate(t, 1, withAlarms, func(_ *testing.T, a *site) {
		old := a.Join(func(s *testcluster.Spec) { s.Hold = map[string]int{"cluster-time": 0} })
		a.Settle()
		a.setUpModes()
		a.overwrite("before")
		a.setClocks(-time.Hour)
		a.wantWarning("1h0m0s behind the cluster's time", "upgrade")
		a.overwrite("meanwhile")
		a.bootWith(-time.Hour)
		a.overwrite("restarted")
		a.wantWarning("records are stamped", "upgrade")
		a.Restart(a.Named(old.Name()), func(s *testcluster.Spec) { s.Hold = nil })
		a.AwaitHealthy()
		time.Sleep(time.Second)
		a.overwrite("after")
		a.wantPunctual()
	})
}

func TestWayBackFromAYearAhead(t *testing.T) {
	for _, way := range []string{"restart", "set"} {
		t.Run(way, func(t *testing.T) {
			simulate(t, 1, withAlarms, func(t *testing.T, a *site) {
				b := a.another(1, withAlarms)
				a.setUpModes()
				a.overwrite("before")
				pair(a, b)
				before := a.awaitArchived().To.Fixed
				a.bootWith(year)
				a.overwrite("ahead")
				time.Sleep(3 * time.Second)
				if way == "set" {
					a.setClocks(0)
				} else {
					a.bootWith(0)
				}
				a.overwrite("back")
				time.Sleep(4 * time.Second)
				back := time.Now()
				a.overwrite("last")
				time.Sleep(2 * time.Second)

				for at, want := range map[time.Time][]string{before: {"before"}, back: {"before", "ahead", "back"}} {
					plan, err := a.archive().PlanAt(t.Context(), at, nil)
					a.Must(err)
					c := a.another(1, withAlarms)
					c.Must(c.run(restorePlan(plan)))
					c.wantWritten(want...)
					c.overwrite("restored")
					c.destroy()
				}
				dir, c := filepath.Join(testenv.MemoryDir(t), "backup"), a.another(1, withAlarms)
				a.Must(a.TryBackup(a.Node(0), dir, ""))
				c.Must(c.TryRestore(c.Node(0), dir))
				c.wantWritten("before", "ahead", "back", "last")
				c.overwrite("restored")
				c.wantPunctual()
				c.destroy()

				switchOver(a, b)
				b.wantWritten("before", "ahead", "back", "last")
				b.overwrite("promoted")
				b.wantPunctual()
				b.start(backUp, nil)
				a.start(follow, nil)
				a.awaitImported(b)
				a.wantWritten("promoted")
			})
		})
	}
}

func TestTaskFromNextYearRunsNow(t *testing.T) {
	var mayEnd, ended atomic.Bool
	task := typed.Task[none, none]{Service: "tasks", Name: "task"}
	start := typed.Command[none, none]{Service: "tasks", Name: "start"}
	methods := typed.Methods{
		start.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, task.Start(tx, none{}) }),
		task.By(func(context.Context, typed.Run, none) (none, error) {
			if !mayEnd.Load() {
				return none{}, errors.New("the other system's certificate has expired")
			}
			ended.Store(true)
			return none{}, nil
		}),
	}
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{{Name: "tasks", New: func(ringcore.Partition) ringcore.Vnode { return methods }}}}
	simulate(t, 1, cfg, func(t *testing.T, a *site) {
		a.bootWith(year)
		_, err := start.Do(t.Context(), a.Node(0), "k", none{})
		a.Must(err)
		time.Sleep(100 * time.Millisecond)
		mayEnd.Store(true)
		a.setClocks(0)
		time.Sleep(2 * time.Second)
		if !ended.Load() {
			t.Error("the task is not tried again")
		}
	})
}

// The archive's lag shows although its last round is dated in the future.
func TestArchiveLagsAfterTheClocksWereAhead(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		a.bootWith(year)
		archiver := a.start(backUp, nil)
		a.awaitArchived()
		archiver.stop()
		a.setClocks(0)
		time.Sleep(20 * time.Second)
		if lag := a.view().Archive.Lag; lag < 19 {
			t.Errorf("without an archiver: %v s behind", lag)
		}
		a.start(backUp, nil)
		testcluster.Eventually(t, "its progress is committed", func() error {
			if stored := a.Node(0).Parts().Meta.State().Archive.Stored; time.Since(stored).Abs() > time.Minute {
				return fmt.Errorf("stored at %v", stored)
			}
			return nil
		})
	})
}
