package e2e

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// tally is a typed counter. Its command "later" sets a timer that fails for good.
func tally() testcluster.Option {
	var counts typed.Records[int]
	negative := typed.NewError("negative", 409)
	fail := typed.Command[string, bool]{Service: "tally", Name: "fail", Internal: true}
	get := func(tx *ringcore.Tx, _ struct{}) (int, error) {
		n, _, err := counts.Get(tx, tx.Key())
		return n, err
	}
	return testcluster.Services(testcluster.Service("tally", 0, typed.Methods{
		typed.Command[int, int]{Name: "add"}.By(func(tx *ringcore.Tx, by int) (int, error) {
			if by < 0 {
				return 0, negative
			}
			n, _ := get(tx, struct{}{})
			return n + by, counts.Put(tx, tx.Key(), n+by)
		}),
		typed.Query[struct{}, int]{Name: "get"}.By(get),
		typed.Aggregate[struct{}, int]{Name: "keys", Reduce: typed.Sum[int]}.By(func(struct{}, []byte, ringcore.Record) (int, bool, error) { return 1, true, nil }),
		typed.Command[string, bool]{Name: "later"}.By(func(tx *ringcore.Tx, why string) (bool, error) {
			return true, fail.At(tx, "soon", tx.Now().Add(time.Second), why)
		}),
		fail.By(func(_ *ringcore.Tx, why string) (bool, error) { return false, typed.Permanent(errors.New(why)) }),
	}))
}

func TestCallAndSteerAService(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		for _, x := range [][2]string{
			{"add a/b 2", "2"}, {"add a/b 3 --idempotency-key x", "5"}, {"add a/b 3 --idempotency-key x", "5"}, {"add .. -", "7"}, {"get a/b", "5"}, {"keys", "2"},
		} {
			if got := rc.input("7\n").ok(strings.Fields("call tally " + x[0])...); got != x[1] {
				t.Errorf("call tally %s: %s, want %s", x[0], got, x[1])
			}
		}
		rc.exits(base.ExitFailed, "(negative)", "call", "tally", "add", "k", "--", "-1")
		rc.exits(base.ExitUsage, "ringcore call tally add KEY 0", "call", "tally", "add")
		rc.exits(base.ExitUsage, "must be a whole number", "call", "tally", "add", "k", "{}")
		rc.exits(base.ExitUsage, "ringcore call tally add KEY '{\"n\":1}'", "call", "tally", "add", `{"n":1}`)
		rc.ok("call", "tally", "get", `{"n":1}`, "{}")
		rc.exits(base.ExitUsage, "takes none", "call", "tally", "keys", "k", "{}")
		rc.exits(base.ExitUsage, "it has add, get, keys, later", "call", "tally", "ad", "k")
		rc.exits(base.ExitUsage, "--idempotency-key is empty", "call", "tally", "add", "k", "1", "--idempotency-key", "")
		rc.exits(base.ExitUsage, "only queries", "call", "tally", "add", "k", "--follow")
		rc.exits(base.ExitRefused, "is internal", "call", "tally", "fail", "k")
		rc.exits(base.ExitFailed, "it has tally", "call", "taly", "get", "k")

		rc.ok("call", "tally", "later", "k", `"no stock"`)
		c.Must(testcluster.Mentions(rc.ok("service", "describe", "tally"), "command (internal)", "negative=1", "TIMERS"))
		c.Must(testcluster.Mentions(rc.ok("service", "describe", "tally", "--openapi"), "/v1/services/tally/add/{key}"))
		c.Must(testcluster.Mentions(rc.ok("service", "pending", "tally", "k"), "timer soon", `"no stock"`))
		for _, verb := range []string{"retry", "drop"} {
			time.Sleep(2 * time.Second)
			var parked admin.DeferredView
			if rc.json(&parked, "service", "parked", "tally"); len(parked.Calls) != 1 || !strings.Contains(parked.Calls[0].Error, "no stock") {
				t.Fatalf("before %s: %+v", verb, parked)
			}
			rc.exits(base.ExitUsage, "by --all", "service", verb, "tally")
			c.Must(testcluster.Mentions(rc.ok("service", verb, "tally", parked.Calls[0].ID), ": 1"))
		}
		time.Sleep(2 * time.Second)
		if got := rc.ok("service", "parked", "tally"); strings.Contains(got, "\n") {
			t.Errorf("after the drop:\n%s", got)
		}
	}, tally())
}

func TestPauseParkAndDrop(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Must(testcluster.Mentions(rc.ok("service", "pause", "tally"), "paused since"))
		for _, key := range []string{"a", "b", "c"} {
			rc.ok("call", "tally", "later", key, `"no stock"`)
		}
		time.Sleep(2 * time.Second)
		c.Must(testcluster.Mentions(rc.ok("cluster", "status"), "healthy", "ringcore service resume tally"))
		if out, _, code := rc.run("check"); code != base.ExitUnhealthy || !strings.Contains(out, "warning: the deferred calls of service tally are paused") {
			t.Errorf("check: exit %d: %s", code, out)
		}
		var pending admin.DeferredView
		rc.json(&pending, "service", "pending", "tally")
		a, b := pending.Calls[0].ID, pending.Calls[1].ID
		rc.exits(base.ExitUsage, "by --all", "service", "park", "tally", a, "--key", "a")
		rc.exits(base.ExitFailed, "nothing was changed", "service", "drop", "tally", a, "0-unknown")
		c.Must(testcluster.Mentions(rc.ok("service", "park", "tally", a), "parked: 1"))
		c.Must(testcluster.Mentions(rc.ok("service", "drop", "tally", a, b), "dropped: 2"))
		c.Must(testcluster.Mentions(rc.ok("service", "park", "tally", "--all", "--method", "fail"), "parked: 1"))
		c.Must(testcluster.Mentions(rc.ok("service", "parked", "tally", "c"), "parked by an operator"))
		c.Must(testcluster.Mentions(rc.ok("service", "resume", "tally"), "resumed"))
		rc.ok("check")
	}, tally())
}

func TestCallDoesNotAdviseRunningTwice(t *testing.T) {
	simulate(t, 2, node.Config{Partitions: 8, WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster, _ operator) {
		leader := c.LeaderOf("tally", "", "k")
		rc := operator{t: t, c: c, endpoint: leader.Info().HTTPAddr}
		rc.ok("call", "tally", "add", "k", "1")
		c.Pause(c.Others(leader)[0])
		_, notes, _ := rc.run("call", "tally", "add", "k", "1")
		c.Must(testcluster.Mentions(notes, "a repeat could run it twice", "--idempotency-key"))
		c.Resume(c.Others(leader)[0])
	}, tally())
}

// Scripts cut the ids out of this table, and errors.Join puts line breaks into errors.
func TestParkedCallTakesOneLine(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, WithoutKV: true}, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		rc.ok("call", "tally", "later", "a\nb", `"no stock\nno card"`)
		time.Sleep(2 * time.Second)
		if got := rc.ok("service", "parked", "tally"); strings.Count(got, "\n") != 1 || !strings.HasSuffix(got, "no card") {
			t.Errorf("want a header and one row:\n%s", got)
		}
	}, tally())
}

func TestCallFollowsThroughTheLossOfItsEndpoint(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		var subscriber sync.WaitGroup
		both := operator{t: t, c: c, endpoint: c.Node(0).Info().HTTPAddr + "," + c.Node(1).Info().HTTPAddr}
		subscriber.Go(func() {
			if out, notes, code := both.run("call", "tally", "get", "k", "--follow", "--limit", "3"); out != "0\n1\n2\n" || code != base.ExitOK {
				t.Errorf("exit %d:\n%s%s", code, out, notes)
			}
		})
		time.Sleep(time.Second)
		rc.ok("call", "tally", "add", "k", "1")
		time.Sleep(time.Second)
		c.Stop(c.Node(0))
		time.Sleep(5 * time.Second)
		rc.ok("call", "tally", "add", "k", "1")
		subscriber.Wait()
	}, tally())
}
