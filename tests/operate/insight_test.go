package operate

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const insightKeys = 50

// insightStory runs f on three nodes after n1 has written keys to all replicas, and n2 has read them.
func insightStory(t *testing.T, f func(*testing.T, *testcluster.Cluster)) {
	story(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		for i := range insightKeys {
			c.Must(c.Node(0).KV().Put(t.Context(), testcluster.Bucket, fmt.Append(nil, "key", i), []byte("value"), toAllReplicas))
			c.WantGet(fmt.Sprint("key", i), "value", c.Node(1))
		}
		f(t, c)
	})
}

func TestLoadOfAllNodes(t *testing.T) {
	insightStory(t, func(t *testing.T, c *testcluster.Cluster) {
		l, err := c.Node(2).Admin().Load(t.Context())
		if err != nil || len(l.Nodes) != 3 || len(l.Silent) > 0 {
			t.Fatalf("%+v, %v", l, err)
		}
		n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
		if n1.Commands.Count != insightKeys || n1.Commands.Failed != 0 || n1.Commands.Seconds <= 0 {
			t.Errorf("n1's commands: %+v", n1.Commands)
		}
		if n2.Queries.Count != insightKeys || n3.Queries.Count+n3.Commands.Count != 0 {
			t.Errorf("queries: %+v, %+v: what nodes ask each other is not counted", n2.Queries, n3.Queries)
		}
		sum := uint64(0)
		for _, n := range n1.Commands.Buckets {
			sum += n
		}
		if sum != insightKeys || len(n1.Commands.Buckets) > len(l.BucketUS)+1 {
			t.Errorf("buckets %v", n1.Commands.Buckets)
		}
		for _, n := range l.Nodes {
			if n.Records+int64(n.Unopened) < insightKeys || n.Unopened == 0 && n.Records != insightKeys || n.DiskTotal == 0 || n.CPUSeconds <= 0 || n.Memory <= 0 {
				t.Errorf("%+v", n)
			}
		}
	})
}

func TestVnodesOfAllNodes(t *testing.T) {
	insightStory(t, func(t *testing.T, c *testcluster.Cluster) {
		asked := c.Node(2).Admin()
		all, err := asked.Vnodes(t.Context(), admin.VnodesQuery{})
		if err != nil || len(all.Vnodes) != 24 {
			t.Fatalf("%d vnodes, %v", len(all.Vnodes), err)
		}
		records, requests := int64(0), uint64(0)
		for _, v := range all.Vnodes {
			if v.Slot < 0 || v.Slot > 2 || v.State != "serving" && v.State != "idle" {
				t.Errorf("%+v", v)
			}
			if v.Records != nil {
				records += *v.Records
			}
			requests += v.Requests
		}
		if records != 3*insightKeys || requests < 3*insightKeys {
			t.Errorf("%d records, %d requests", records, requests)
		}
		if !slices.ContainsFunc(all.Vnodes, func(v admin.VnodeView) bool { return v.LatencyUS > 0 }) {
			t.Error("no request was timed")
		}
		some, err := asked.Vnodes(t.Context(), admin.VnodesQuery{Node: "n2", Service: "kv", Partition: new(5)})
		if err != nil || len(some.Vnodes) != 1 || some.Vnodes[0].Node != "n2" || some.Vnodes[0].Partition != 5 {
			t.Errorf("%+v, %v", some, err)
		}
		_, err = asked.Vnodes(t.Context(), admin.VnodesQuery{Partition: new(8)})
		c.WantError(err)
	})
}

func TestExplainShowsEachCopy(t *testing.T) {
	insightStory(t, func(t *testing.T, c *testcluster.Cluster) {
		explain := func(key string, ok func(admin.ExplainView) bool) {
			t.Helper()
			awaitView(t, c, c.Node(0), "/v1/explain?key="+key, ok)
		}
		explain("key7", func(x admin.ExplainView) bool {
			if !x.Agree || len(x.Copies) != 3 || len(x.Preflist) != 3 || len(x.Hash) != 40 || x.Verdict != "The key exists: 3 replicas hold the same version." {
				return false
			}
			for i, c := range x.Copies {
				if c.Slot != i || c.Node != x.Preflist[i].Node || !c.Found || len(c.Values) != 1 || c.Values[0].Preview != "value" || !c.Values[0].Text ||
					!strings.HasPrefix(c.By, "n") || time.Since(*c.Written) > time.Minute {
					return false
				}
			}
			return true
		})
		explain("nobody", func(x admin.ExplainView) bool {
			return x.Agree && !x.Copies[0].Found && strings.Contains(x.Verdict, "ever heard of")
		})
		_, err := c.Node(1).KV().Delete(t.Context(), testcluster.Bucket, []byte("key8"), kv.Options{})
		c.Must(err)
		explain("key8", func(x admin.ExplainView) bool {
			return x.Agree && x.Copies[2].Deleted && strings.HasPrefix(x.Verdict, "The key was deleted")
		})
		c.Put("binary", "\x00\x01\xff")
		explain("binary", func(x admin.ExplainView) bool {
			v := x.Copies[0].Values
			return len(v) == 1 && !v[0].Text && v[0].Preview == "0001ff"
		})
		c.Stop(c.Node(2))
		explain("key7", func(x admin.ExplainView) bool {
			return !x.Agree && strings.Contains(x.Verdict, "1 of 3 replicas could not be asked")
		})
		c.Put("key7", "newer")
		explain("key7", func(x admin.ExplainView) bool {
			return slices.ContainsFunc(x.Copies, func(c admin.CopyView) bool { return c.For == "n3" && c.Slot == -1 && c.Found })
		})
	})
}

// copier stores a command under its key, and again under "copy".
type copier struct{}

func (copier) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	tx.Put(tx.Key(), cmd)
	tx.Put([]byte("copy"), cmd)
	return nil, nil
}

func TestExplainFindsAServicesRecord(t *testing.T) {
	story(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		for _, bucket := range []string{"", "b"} {
			_, err := n.Command(t.Context(), "notes", wire.Call{Bucket: bucket, Key: []byte("k"), Body: []byte("text")})
			c.Must(err)
			query, want := "?service=notes&key=k&bucket="+bucket, int(n.Locate(bucket, []byte("k")))
			awaitView(t, c, n, "/v1/preflist"+query, func(list []admin.PreflistEntry) bool { return len(list) == 2 && list[0].Partition == want })
			for _, record := range []string{"", "&record=copy"} {
				awaitView(t, c, n, "/v1/explain"+query+record, func(x admin.ExplainView) bool {
					return x.Partition == want && x.Agree && x.Exact && x.Leader != "" && len(x.Copies) == 2 &&
						fmt.Sprint(x.Copies[1].Values) == "[{4 text true false <nil> false}]"
				})
			}
		}
		awaitView(t, c, n, "/v1/explain?service=notes&key=absent", func(x admin.ExplainView) bool { return strings.Contains(x.Verdict, "--record") })
		for _, route := range []string{"explain", "preflist"} {
			if res, body := c.Request(n, "GET", "/v1/"+route+"?service=nodes&key=k", ""); res.StatusCode != http.StatusNotFound || !strings.Contains(body, "service list") {
				t.Errorf("%s of an unknown service: %s %s", route, res.Status, body)
			}
		}
	}, testcluster.Services(testcluster.Service("notes", 2, copier{})))
}
