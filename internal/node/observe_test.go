package node

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/view"
	"github.com/ringcore/ringcore/vnodes/kv"
)

var toAllReplicas = kv.Options{W: wire.QuorumAll, Timeout: 30 * time.Second}

// awaitView waits until n's answer to GET path satisfies ok.
func awaitView[T any](t *testing.T, n *Node, path string, ok func(T) bool) {
	t.Helper()
	pace := time.Tick(100 * time.Millisecond) // each request goes to all nodes
	eventually(t, path, func() error {
		var v T
		res, body := web(t, n, "GET", path, "")
		if res.StatusCode != 200 || json.Unmarshal([]byte(body), &v) != nil || !ok(v) {
			<-pace
			return fmt.Errorf("%s: %s", res.Status, body)
		}
		return nil
	})
}

// awaitEvents waits until n's event log has a message with each of the texts.
func awaitEvents(t *testing.T, n *Node, texts ...string) {
	t.Helper()
	for _, text := range texts {
		awaitView(t, n, "/v1/cluster/events", func(v admin.EventLogView) bool {
			return slices.ContainsFunc(v.Events, func(e admin.ClusterEvent) bool { return strings.Contains(e.Message, text) })
		})
	}
}

func TestEventLogSurvivesLeadersAndRestarts(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t, Config{Partitions: 8})
	awaitEvents(t, nodes[2], "n2 joined", "n3 joined", " moved ")
	noError(t, nodes[0].Close())
	awaitEvents(t, nodes[1], "n1 cannot be reached")
	if res, body := web(t, nodes[1], "GET", "/v1/nodes/n1/log", ""); res.StatusCode != 503 {
		t.Errorf("the log of a dead node: %s %s", res.Status, body)
	}
	nodes[0] = testNode(t, Config{Name: "n1", Dir: nodes[0].cfg.Dir, HTTPAddr: "127.0.0.1:0"})
	awaitEvents(t, nodes[0], "n1 cannot be reached", "n1 restarted", "n1 can be reached again")
	awaitView(t, nodes[0], "/v1/cluster/events", func(v admin.EventLogView) bool {
		other, err := nodes[2].view.EventLog(t.Context())
		return err == nil && slices.Equal(v.Events, other.Events)
	})

	for _, n := range nodes {
		noError(t, n.Close())
	}
	alone, err := Open(t.Context(), Config{
		Name: "n3", Dir: nodes[2].cfg.Dir, Addr: "127.0.0.1:0", HTTPAddr: "127.0.0.1:0", OneMachine: true, Logger: testLogger(),
	})
	noError(t, err)
	defer alone.Close()
	awaitEvents(t, alone, "n2 joined", "n1 restarted", "n3 restarted", "no leader is known", "n2 cannot be reached")
}

func TestEventLogWithAnOlderLeader(t *testing.T) {
	t.Parallel()
	n1 := testNode(t, Config{Name: "n1", Partitions: 8, Hold: map[string]int{view.ObserveCapability: 0}})
	n2 := testNode(t, Config{Name: "n2", HTTPAddr: "127.0.0.1:0", Join: []string{n1.Info().Addr}})
	awaitEvents(t, n2, "n1 is the leader")
	keepSiblings(t, n1, "b", true)
	awaitEvents(t, n2, `bucket "b"`)
	awaitView(t, n2, "/v1/history", func(v admin.HistoryView) bool { return slices.Equal(v.Silent, []string{"n1"}) })
}

func TestAnyNodeThroughAnyNode(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t, Config{Partitions: 8})
	n1, n2 := nodes[0], nodes[1]
	sideBySide(8, 200, func(i int) {
		if err := n2.KV().Put(t.Context(), "b", fmt.Appendf(nil, "k%03d", i), []byte("v"), toAllReplicas); err != nil {
			t.Error(err)
		}
	})
	awaitView(t, n1, "/v1/traffic", func(v admin.TrafficView) bool { return len(v.Buckets) == 1 && v.Buckets[0].Requests == 200 })
	awaitView(t, n1, "/v1/usage", func(v admin.UsageView) bool {
		return slices.Equal(v.Buckets, []admin.BucketUsage{{Bucket: "b", Keys: 200, Bytes: 1000}})
	})
	page, err := n1.KV().Page(t.Context(), "b", kv.PageQuery{Prefix: []byte("k1"), Limit: 3}, kv.Options{})
	if err != nil || len(page.Entries) != 3 || string(page.Next) != "k103" {
		t.Errorf("page %+v, %v", page, err)
	}
	for _, verb := range []string{"drain", "resume"} {
		eventually(t, verb, func() error {
			if res, body := web(t, n1, "POST", "/v1/nodes/n2/"+verb, ""); res.StatusCode != 200 || n2.core.Load().meta.Draining() != (verb == "drain") {
				return fmt.Errorf("%s %s", res.Status, body)
			}
			return nil
		})
	}
	awaitView(t, n1, "/v1/nodes/n2/log", func(v admin.NodeLogView) bool {
		return slices.ContainsFunc(v.Entries, func(e admin.LogEntry) bool { return e.Message == "drain asked for" })
	})
	for path, want := range map[string]int{
		"nodes/n9/log": 404, "traffic?node=n9": 404, "history?since=monday": 400, "cluster/events?kind=cats": 400, "cluster/events?limit=0": 400,
	} {
		if res, body := web(t, n1, "GET", "/v1/"+path, ""); res.StatusCode != want {
			t.Errorf("%s: %s %s", path, res.Status, body)
		}
	}
	awaitView(t, n1, "/v1/history?node=n2", func(v admin.HistoryView) bool {
		return len(v.Nodes) == 1 && slices.ContainsFunc(v.Nodes[0].Samples, func(s admin.Sample) bool { return s.WritesPerS > 0 && s.P99US > 0 && s.DiskFree > 0 })
	})
}

func TestProgressSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	n1 := testNode(t, Config{Name: "n1", Partitions: 8, Replicas: 1, HTTPAddr: "127.0.0.1:0"})
	n2 := testNode(t, Config{Name: "n2", Join: []string{n1.Info().Addr}})
	settled(t, n1, n2)
	noError(t, n2.Close())
	events := n1.view.Events(t.Context())
	if res, body := web(t, n1, "POST", "/v1/cluster/set", `{"node":"n2","weight":3,"commit":true}`); res.StatusCode != 200 {
		t.Fatal(body)
	}
	want := admin.ChangeProgress{TotalTransfers: 2, WaitsFor: "n2, which cannot be reached"}
	is := func(c *admin.ChangeProgress) bool { return c != nil && *c == want }
	awaitView(t, n1, "/v1/transfers", func(v admin.TransfersView) bool { return is(v.Change) })
	awaitView(t, n1, "/v1/cluster/status", func(v admin.StatusView) bool { return is(v.Transfers.Change) && len(v.Live.ShortPartitions) == 4 })
	awaitView(t, n1, "/v1/cluster/events", func(v admin.EventLogView) bool { return is(v.Change) })
	eventually(t, "a progress event", func() error {
		for len(events) > 0 {
			if c, _ := (<-events).Data.(*admin.ChangeProgress); is(c) {
				return nil
			}
		}
		return io.EOF
	})
}

func TestUsersObserveOnlyTheirBuckets(t *testing.T) {
	t.Parallel()
	c := newUserCluster(t, 1)
	root := c.user(admin.UserRequest{Name: "private-admin", Role: "admin"})
	other := c.user(admin.UserRequest{Name: "other", Role: "admin", Buckets: []string{"other"}})
	reader := c.user(admin.UserRequest{Name: "reader", Role: "read", Buckets: []string{"payroll"}})
	store := c.nodes[0].KV()
	noError(t, store.Put(t.Context(), "payroll", []byte("k"), []byte("v"), toAllReplicas))
	for range 1000 {
		if _, err := store.Get(t.Context(), "payroll", []byte("hot-key"), kv.Options{R: 7}); err == nil {
			t.Fatal("one node met a quorum of seven")
		}
	}
	get := func(who *testCaller, path string) string {
		res := who.request("GET", path, nil)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != 200 {
			t.Fatalf("%s as %s: %s, %v", path, who.name, body, err)
		}
		return string(body)
	}
	for _, x := range []struct {
		who          *testCaller
		path, secret string
	}{
		{reader, "/v1/traffic", "hot-key"},
		{reader, "/v1/traffic", "payroll"},
		{reader, "/v1/cluster/status", "payroll"},
		{reader, "/v1/usage", "payroll"},
		{root, "/v1/cluster/events", "user reader was added"},
	} {
		eventually(t, x.path, func() error {
			if body := get(x.who, x.path); !strings.Contains(body, x.secret) {
				return fmt.Errorf("%s is not in %s", x.secret, body)
			}
			return nil
		})
		if body := get(other, x.path); strings.Contains(body, x.secret) {
			t.Errorf("%s shows another user %s", x.path, body)
		}
	}
	c.nodes[0].log.Info("pasted by mistake", "text", reader.token)
	if body := get(root, "/v1/nodes/"+c.nodes[0].cfg.Name+"/log"); !strings.Contains(body, "by mistake") || strings.Contains(body, reader.token) {
		t.Errorf("the log is %s", body)
	}
}
