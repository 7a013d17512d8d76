package operate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// awaitEvents waits until n's event log has a message with each of the texts.
func awaitEvents(t *testing.T, c *testcluster.Cluster, n *node.Node, texts ...string) {
	t.Helper()
	for _, text := range texts {
		awaitView(t, c, n, "/v1/cluster/events", func(v admin.EventLogView) bool {
			return slices.ContainsFunc(v.Events, func(e admin.ClusterEvent) bool { return strings.Contains(e.Message, text) })
		})
	}
}

func wantStatus(t *testing.T, c *testcluster.Cluster, n *node.Node, method, path, body string, want int) {
	t.Helper()
	if res, reply := c.Request(n, method, path, body); res.StatusCode != want {
		t.Errorf("%s %s: %s %s, want %d", method, path, res.Status, reply, want)
	}
}

func TestEventLogSurvivesLeadersAndRestarts(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Nodes()
		awaitEvents(t, c, n[2], "n2 joined", "n3 joined", " moved ")
		c.Stop(n[0])
		awaitEvents(t, c, n[1], "n1 cannot be reached")
		wantStatus(t, c, n[1], "GET", "/v1/nodes/n1/log", "", 503)
		n[0] = c.Restart(n[0])
		awaitEvents(t, c, n[0], "n1 cannot be reached", "n1 restarted", "n1 can be reached again")
		awaitView(t, c, n[0], "/v1/cluster/events", func(v admin.EventLogView) bool {
			other, err := n[2].Admin().EventLog(t.Context())
			return err == nil && slices.Equal(v.Events, other.Events)
		})
		for _, x := range n {
			c.Stop(x)
		}
		awaitEvents(t, c, c.Restart(n[2]), "n2 joined", "n1 restarted", "n3 restarted", "no leader is known", "n2 cannot be reached")
	})
}

func TestEventLogWithAnOlderLeader(t *testing.T) {
	story(t, 0, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Join(func(s *testcluster.Spec) { s.Hold = map[string]int{view.ObserveCapability: 0} }), c.Join()
		awaitEvents(t, c, n2, "n1 is the leader")
		_, err := n1.Admin().SetBucket(t.Context(), "b", wire.BucketChange{Siblings: new(true)})
		c.Must(err)
		awaitEvents(t, c, n2, `bucket "b"`)
		awaitView(t, c, n2, "/v1/history", func(v admin.HistoryView) bool { return slices.Equal(v.Silent, []string{"n1"}) })
	})
}

func TestAnyNodeThroughAnyNode(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		for i := range 200 {
			c.Must(n2.KV().Put(t.Context(), "b", fmt.Appendf(nil, "k%03d", i), []byte("v"), toAllReplicas))
		}
		awaitView(t, c, n1, "/v1/traffic", func(v admin.TrafficView) bool { return len(v.Buckets) == 1 && v.Buckets[0].Requests == 200 })
		awaitView(t, c, n1, "/v1/usage", func(v admin.UsageView) bool {
			return slices.Equal(v.Buckets, []admin.BucketUsage{{Bucket: "b", Keys: 200, Bytes: 1000}})
		})
		page, err := n1.KV().Page(t.Context(), "b", kv.PageQuery{Prefix: []byte("k1"), Limit: 3}, kv.Options{})
		if err != nil || len(page.Entries) != 3 || string(page.Next) != "k103" {
			t.Errorf("page %+v, %v", page, err)
		}
		for _, verb := range []string{"drain", "resume"} {
			if wantStatus(t, c, n1, "POST", "/v1/nodes/n2/"+verb, "", 200); n2.Parts().Meta.Draining() != (verb == "drain") {
				t.Errorf("%s has no effect", verb)
			}
		}
		for name, message := range map[string]string{"n1": "cluster born", "n2": "drain asked for"} {
			awaitView(t, c, n1, "/v1/nodes/"+name+"/log", func(v admin.NodeLogView) bool {
				return slices.ContainsFunc(v.Entries, func(e admin.LogEntry) bool { return e.Message == message })
			})
		}
		for path, want := range map[string]int{
			"nodes/n9/log": 404, "traffic?node=n9": 404, "history?since=monday": 400, "cluster/events?kind=cats": 400, "cluster/events?limit=0": 400,
		} {
			wantStatus(t, c, n1, "GET", "/v1/"+path, "", want)
		}
		awaitView(t, c, n1, "/v1/history?node=n2", func(v admin.HistoryView) bool {
			return len(v.Nodes) == 1 && slices.ContainsFunc(v.Nodes[0].Samples, func(s admin.Sample) bool { return s.WritesPerS > 0 && s.P99US > 0 && s.DiskFree > 0 })
		})
	})
}

func TestProgressSaysWhatItWaitsFor(t *testing.T) {
	story(t, 2, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		n1 := c.Node(0)
		c.Stop(c.Node(1))
		events := n1.Admin().Events(t.Context())
		wantStatus(t, c, n1, "POST", "/v1/cluster/set", `{"node":"n2","weight":3,"commit":true}`, 200)
		want := admin.ChangeProgress{TotalTransfers: 2, WaitsFor: "n2, which cannot be reached"}
		is := func(p *admin.ChangeProgress) bool { return p != nil && *p == want }
		awaitView(t, c, n1, "/v1/transfers", func(v admin.TransfersView) bool { return is(v.Change) })
		awaitView(t, c, n1, "/v1/cluster/status", func(v admin.StatusView) bool { return is(v.Transfers.Change) && len(v.Live.ShortPartitions) == 4 })
		awaitView(t, c, n1, "/v1/cluster/events", func(v admin.EventLogView) bool { return is(v.Change) })
		testcluster.Eventually(t, "a progress event", func() error {
			for len(events) > 0 {
				if p, _ := (<-events).Data.(*admin.ChangeProgress); is(p) {
					return nil
				}
			}
			return errors.New("none has come")
		})
	})
}

func TestUsersObserveOnlyTheirBuckets(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		root, other, reader := addUser(t, c, "private-admin", "admin"), addUser(t, c, "other", "admin", "other"), addUser(t, c, "reader", "read", "payroll")
		store := c.Node(0).KV()
		c.Must(store.Put(t.Context(), "payroll", []byte("k"), []byte("v"), toAllReplicas))
		for range 1000 {
			_, err := store.Get(t.Context(), "payroll", []byte("hot-key"), kv.Options{R: 7})
			c.WantError(err)
		}
		for _, x := range []struct {
			who          *caller
			path, secret string
		}{
			{reader, "/v1/traffic", "hot-key"},
			{reader, "/v1/traffic", "payroll"},
			{reader, "/v1/cluster/status", "payroll"},
			{reader, "/v1/usage", "payroll"},
			{root, "/v1/cluster/events", "user reader was added"},
		} {
			testcluster.Eventually(t, x.path, func() error { return testcluster.Mentions(x.who.get(x.path), x.secret) })
			if body := other.get(x.path); strings.Contains(body, x.secret) {
				t.Errorf("%s shows another user %s", x.path, body)
			}
		}
		c.Node(0).Parts().Log.Info("pasted by mistake", "text", reader.token)
		if body := root.get("/v1/nodes/n1/log"); !strings.Contains(body, "by mistake") || strings.Contains(body, reader.token) {
			t.Errorf("the log is %s", body)
		}
	})
}
