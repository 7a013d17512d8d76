package entities

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// ask sends an operator's request to the first node, which must answer 200.
func ask[Answer any](t *testing.T, c *testcluster.Cluster, method, path, body string) (answer Answer) {
	t.Helper()
	res, text := c.Request(c.Node(0), method, path, body)
	if err := json.Unmarshal([]byte(text), &answer); err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s %q", method, path, res.Status, text)
	}
	return answer
}

// listed returns the calls of the service in a state: pending or parked.
func listed(t *testing.T, c *testcluster.Cluster, state string) []admin.DeferredCall {
	t.Helper()
	return ask[admin.DeferredView](t, c, "GET", "/v1/"+state+"/"+service, "").Calls
}

func retryAll(t *testing.T, c *testcluster.Cluster) int {
	t.Helper()
	return ask[admin.Unparked](t, c, "POST", "/v1/parked/"+service+"/retry", `{"all":true}`).Calls
}

func wantWarning(t *testing.T, c *testcluster.Cluster, words ...string) {
	t.Helper()
	c.Must(testcluster.Mentions(ask[admin.StatusView](t, c, "GET", "/v1/cluster/status", "").Warnings, words...))
}

// failing is a diary whose notes fail until it is mended: for good if they begin with "hopeless".
func failing(mended *atomic.Bool) *diary {
	return &diary{check: func(_ *ringcore.Tx, text string) error {
		switch {
		case mended.Load():
			return nil
		case strings.HasPrefix(text, "hopeless"):
			return typed.Permanent(errors.New("as told"))
		}
		return errors.New("as told")
	}}
}

func TestCancelledOrReplacedTimerIsGoneAlsoAfterItHasFailed(t *testing.T) {
	var mended atomic.Bool
	d := failing(&mended)
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			for _, name := range []string{"hopeless cancelled", "hopeless replaced", "hopeless kept", "cancelled", "replaced"} {
				tx.Fail(note.At(tx, name, time.Time{}, name))
			}
			return nil
		})
		time.Sleep(time.Second / 2)
		c.Resize(16)
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			tx.Cancel("hopeless cancelled")
			tx.Cancel("cancelled")
			soon := tx.Now().Add(time.Second)
			return errors.Join(note.At(tx, "hopeless replaced", soon, "first"), note.At(tx, "replaced", soon, "second"))
		})
		mended.Store(true)
		time.Sleep(10 * time.Second)
		want(t, "retried", retryAll(t, c), 1)
		want(t, "parked", c.Pending(service).Parked, 0)
		wantNotes(t, c, "k", "first", "second", "hopeless kept")
	})
}

func TestParkedCallsStayCountedThroughAResize(t *testing.T) {
	d := failing(new(atomic.Bool))
	testcluster.Simulate(t, 3, config(3, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", time.Time{}, "hopeless") })
		before := c.Pending(service)
		c.Resize(16)
		wantWarning(t, c, "has parked calls (1)")
		want(t, "counts", c.Pending(service), before)
	})
}

func TestCallsGoOnWhenTheirLeaderReturnsWithoutTheService(t *testing.T) {
	d := new(diary)
	d.check = func(_ *ringcore.Tx, text string) error {
		if text == "hopeless" {
			return typed.Permanent(errors.New("as told"))
		}
		return nil
	}
	testcluster.Simulate(t, 3, config(3, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		due := time.Now().Add(15 * time.Second)
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			return errors.Join(note.At(tx, "", due, "rung"), note.At(tx, "other", time.Time{}, "hopeless"))
		})
		time.Sleep(time.Second)
		leader := c.LeaderOf(service, "", "k")
		c.Kill(leader)
		_, err := c.TryRestart(leader, testcluster.Services())
		c.Must(err)
		time.Sleep(time.Until(due.Add(5 * time.Second)))
		if late := wantNotes(t, c, "k", "rung")[0].At.Sub(due); late > 2*time.Second {
			t.Errorf("the timer is %v late", late)
		}
		wantWarning(t, c, "has parked calls (1)")
	})
}

func TestOverdueTimersShowInStatus(t *testing.T) {
	d := &diary{check: func(*ringcore.Tx, string) error { time.Sleep(time.Second); return nil }}
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error {
			for i := range 40 {
				tx.Fail(note.At(tx, fmt.Sprint(i), time.Time{}, ""))
			}
			return nil
		})
		c.AwaitLevel(c.Node(0), admin.Degraded, "timers of service svc are overdue")
		c.AwaitLevel(c.Node(0), admin.Healthy)
	})
}

func TestTimerBeyondTheYear9999IsListed(t *testing.T) {
	d := new(diary)
	testcluster.Simulate(t, 1, config(1, d.vnode), func(t *testing.T, c *testcluster.Cluster) {
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "", time.Unix(1<<50, 0), "") })
		want(t, "its year", listed(t, c, "pending")[0].Time.Year(), 9999)
	})
}
