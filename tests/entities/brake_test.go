package entities

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// A second diary, whose name sorts after the first, sends it messages.
const sender = "teller"

func withSender(cfg node.Config) node.Config {
	other := cfg.Services[0]
	other.Name = sender
	cfg.Services = append(cfg.Services, other)
	return cfg
}

// tell has the sender send notes to key k.
func (d *diary) tell(t *testing.T, c *testcluster.Cluster, texts ...string) {
	t.Helper()
	d.mu.Lock()
	d.acts = append(d.acts, func(tx *ringcore.Tx) error {
		for _, text := range texts {
			tx.Fail(note.Send(tx, "k", text))
		}
		return nil
	})
	i := len(d.acts) - 1
	d.mu.Unlock()
	do(t, c, typed.Command[int, none]{Service: sender, Name: act.Name}, "from", i)
}

// brake pauses or resumes the service.
func brake(t *testing.T, c *testcluster.Cluster, verb string) admin.PauseView {
	t.Helper()
	return ask[admin.PauseView](t, c, "POST", "/v1/pending/"+service+"/"+verb, "")
}

// withdrawal is the path and the body of a request that parks or drops the pending call with that text.
func withdrawal(t *testing.T, c *testcluster.Cluster, verb, of, text string) (path, body string) {
	t.Helper()
	calls := ask[admin.DeferredView](t, c, "GET", "/v1/pending/"+of, "").Calls
	i := slices.IndexFunc(calls, func(call admin.DeferredCall) bool { return string(call.Args) == `"`+text+`"` })
	if i < 0 {
		t.Fatalf("%q is not among the pending calls: %+v", text, calls)
	}
	return "/v1/pending/" + of + "/" + verb, fmt.Sprintf(`{"ids":[%q]}`, calls[i].ID)
}

func takeBack(t *testing.T, c *testcluster.Cluster, verb, of, text string) {
	t.Helper()
	path, body := withdrawal(t, c, verb, of, text)
	want(t, verb+" "+text, ask[admin.Withdrawn](t, c, "POST", path, body).Calls, 1)
}

// counting is a diary that counts the runs of its notes and tasks. A task takes a second.
func counting(runs *atomic.Int32) *diary {
	return &diary{
		check: func(*ringcore.Tx, string) error { runs.Add(1); return nil },
		task: func(_ context.Context, _ typed.Run, text string) (string, error) {
			runs.Add(1)
			time.Sleep(time.Second)
			return text, nil
		},
	}
}

func restartAll(c *testcluster.Cluster, opts ...testcluster.Option) {
	all := c.Nodes()
	for _, n := range all {
		c.Kill(n)
	}
	for _, n := range all {
		_, err := c.TryRestart(n, opts...)
		c.Must(err)
	}
	c.AwaitHealthy()
}

func TestPausedCallsWaitThroughEverything(t *testing.T) {
	var runs atomic.Int32
	d := counting(&runs)
	testcluster.Simulate(t, 3, withSender(config(3, d.vnode)), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "early", func(tx *ringcore.Tx) error { return work.Start(tx, "result") })
		time.Sleep(100 * time.Millisecond)
		if view := brake(t, c, "pause"); !view.Paused || view.Since.IsZero() || len(view.Silent)+len(view.TooOld) > 0 {
			t.Fatalf("the pause: %+v", view)
		}
		d.run(t, c, "timer", func(tx *ringcore.Tx) error { return note.At(tx, "", time.Time{}, "rung") })
		d.run(t, c, "task", func(tx *ringcore.Tx) error { return work.Start(tx, "done") })
		d.tell(t, c, "1", "2")
		time.Sleep(2 * time.Second)
		c.Must(c.TryBackup(c.Node(0), filepath.Join(t.TempDir(), "backup"), ""))
		first := c.Node(0).Name()
		restartAll(c)
		c.Resize(16)
		c.Join()
		c.Leave(c.Named(first)) // it has given the order
		c.AwaitHealthy()
		time.Sleep(5 * time.Second) // a node that has just started leads only later, and a task would then run twice
		wantWarning(t, c, "service svc are paused since", "ringcore service resume svc")
		want(t, "runs during the pause", runs.Load(), 1)

		want(t, "paused", brake(t, c, "resume").Paused, false)
		time.Sleep(2 * time.Second)
		c.AwaitIdle()
		wantNotes(t, c, "early", "result")
		wantNotes(t, c, "timer", "rung")
		wantNotes(t, c, "task", "done")
		wantNotes(t, c, "k", "1", "2")
		want(t, "runs", runs.Load(), 7)
	})
}

func TestNodeThatHasMissedAPauseRunsNothing(t *testing.T) {
	var runs atomic.Int32
	d := counting(&runs)
	testcluster.Simulate(t, 3, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", tx.Now().Add(time.Second), "rung") })
		only := c.LeaderOf(service, "", "k")
		c.Stop(only)
		time.Sleep(2 * time.Second)
		want(t, "silent", fmt.Sprint(brake(t, c, "pause").Silent), "["+only.Name()+"]")
		c.Restart(only)
		time.Sleep(3 * time.Second)
		want(t, "runs", runs.Load(), 0)
	})
}

// The member stands for one of an older version: it ignores the pause, and the metadata stays within its reach.
func TestPauseNamesTheMembersThatAreTooOld(t *testing.T) {
	testcluster.Simulate(t, 2, config(1, new(diary).vnode), func(t *testing.T, c *testcluster.Cluster) {
		before := c.Node(0).Parts().Meta.State()
		brake(t, c, "pause")
		old := c.Restart(c.Node(0), func(s *testcluster.Spec) { s.Hold = map[string]int{metadata.PauseCapability: 0} })
		c.AwaitHealthy()
		wantWarning(t, c, "still run on "+old.Name())
		after := c.Node(0).Parts().Meta.State()
		want(t, "format and lasting capabilities", fmt.Sprint(after.Format, after.Used), fmt.Sprint(before.Format, before.Used))
		for path, status := range map[string]int{"kv": http.StatusBadRequest, "typo": http.StatusNotFound} {
			res, _ := c.Request(c.Node(0), "POST", "/v1/pending/"+path+"/pause", "")
			want(t, "a pause of "+path, res.StatusCode, status)
		}
	})
}

func TestNodesThatStartPausedLetTheOperatorClearUp(t *testing.T) {
	var runs atomic.Int32
	d := counting(&runs)
	testcluster.Simulate(t, 3, withSender(config(3, d.vnode)), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "t", func(tx *ringcore.Tx) error {
			soon := tx.Now().Add(time.Second / 2)
			return errors.Join(note.At(tx, "a", soon, "fatal"), note.At(tx, "b", soon, "doubtful"), note.At(tx, "c", soon, "harmless"))
		})
		restartAll(c, func(s *testcluster.Spec) { s.Pause = []string{service} })
		d.run(t, c, "t", func(tx *ringcore.Tx) error { return work.Start(tx, "unwanted") })
		d.tell(t, c, "1", "fatal", "doubtful", "2")
		time.Sleep(2 * time.Second)
		wantWarning(t, c, "paused on n1, n2, n3, by start --pause")
		for _, of := range []string{service, sender} {
			takeBack(t, c, "drop", of, "fatal")
			takeBack(t, c, "park", of, "doubtful")
		}
		want(t, "tasks dropped", ask[admin.Withdrawn](t, c, "POST", "/v1/pending/svc/drop", `{"all":true,"method":"work"}`).Calls, 1)
		want(t, "runs", runs.Load(), 0)

		want(t, "paused", brake(t, c, "resume").Paused, false)
		time.Sleep(time.Second)
		c.AwaitIdle()
		wantNotes(t, c, "t", "harmless")
		wantNotes(t, c, "k", "1", "2")
		c.Resize(16)
		m := ask[admin.DeferredView](t, c, "GET", "/v1/parked/"+sender+"?key=k", "").Calls[0]
		want(t, "the parked message", fmt.Sprint(m.Service, m.Key, m.Method, string(m.Args), m.Error), `svcknote"doubtful"parked by an operator`)
		retryAll(t, c)
		ask[admin.Unparked](t, c, "POST", "/v1/parked/"+sender+"/retry", `{"all":true}`)
		want(t, "left", c.Pending(service), host.DeferredStatus{})
		wantNotes(t, c, "t", "harmless", "doubtful")
		wantNotes(t, c, "k", "1", "2", "doubtful")
	})
}

func TestPauseOfAnUnknownServiceIsRefusedAtTheStart(t *testing.T) {
	cfg := config(1, new(diary).vnode)
	cfg.Dir, cfg.Pause = "unused", []string{"all", "scv"}
	if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), `no service "scv"`) {
		t.Error(err)
	}
}

func TestParkedTaskIsCancelledAndItsResultIgnored(t *testing.T) {
	var cancelled atomic.Int32
	d := &diary{task: func(ctx context.Context, _ typed.Run, text string) (string, error) {
		select {
		case <-ctx.Done():
			cancelled.Add(1)
			return "ignored", nil
		case <-time.After(3 * time.Second):
			return text, nil
		}
	}}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			return errors.Join(work.Start(tx, "parked"), work.Start(tx, "dropped"), work.Start(tx, "left alone"))
		})
		time.Sleep(time.Second)
		takeBack(t, c, "park", service, "parked")
		takeBack(t, c, "drop", service, "dropped")
		time.Sleep(time.Second / 2)
		want(t, "cancelled", cancelled.Load(), 2)
		retryAll(t, c)
		time.Sleep(4 * time.Second)
		c.AwaitIdle()
		wantNotes(t, c, "k", "left alone", "parked")
	})
}

func TestRetriedTimerIsNotEarly(t *testing.T) {
	d := new(diary)
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		due := time.Now().Add(5 * time.Second)
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", due, "rung") })
		takeBack(t, c, "park", service, "rung")
		retryAll(t, c)
		time.Sleep(6 * time.Second)
		want(t, "early", wantNotes(t, c, "k", "rung")[0].At.Before(due), false)
	})
}

func TestMessageUnderWayIsNotParked(t *testing.T) {
	d := &diary{check: func(*ringcore.Tx, string) error { time.Sleep(2 * time.Second); return nil }}
	testcluster.Simulate(t, 1, withSender(config(1, d.vnode)), func(t *testing.T, c *testcluster.Cluster) {
		d.tell(t, c, "running")
		time.Sleep(time.Second / 2)
		d.tell(t, c, "behind it")
		takeBack(t, c, "park", sender, "behind it")
		path, body := withdrawal(t, c, "park", sender, "running")
		res, text := c.Request(c.Node(0), "POST", path, body)
		if res.StatusCode != http.StatusNotFound || !strings.Contains(text, "has run") {
			t.Errorf("%s %s", res.Status, text)
		}
		time.Sleep(3 * time.Second)
		wantNotes(t, c, "k", "running")
		want(t, "parked", ask[admin.DeferredView](t, c, "GET", "/v1/parked/"+sender, "").Total, 1)
	})
}
