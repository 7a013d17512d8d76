package data

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

func TestLinesAreImportedIntoBucketsOfAllModes(t *testing.T) {
	const lines = `{"bucket":"ignored","key":"a","value":"old"}
{"key":"a","value":"new"}

{"key":"a","value":"expired","expires":"1999-01-01T00:00:00Z"}
{"key":"two","siblings":[{"value":"x"},{"value":"y"}]}
{"key":"ttl","value":"v","expires":"2100-01-01T00:00:00Z"}`
	testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		get := func(bucket, key string) kv.Object {
			t.Helper()
			obj, err := n.KV().Get(t.Context(), bucket, []byte(key), kv.Options{})
			c.Must(err)
			return obj
		}
		post := func(bucket, lines string, status int, want string) {
			t.Helper()
			if res, body := c.Request(n, http.MethodPost, "/v1/import?bucket="+bucket, lines); res.StatusCode != status || !strings.Contains(body, want) {
				t.Fatalf("%s: %s %s, want %d %s", bucket, res.Status, body, status, want)
			}
		}
		for bucket, change := range map[string]wire.BucketChange{"quorum": {Exact: new(wire.SwitchOff)}, "siblings": {Siblings: new(true)}} {
			_, err := n.Admin().SetBucket(t.Context(), bucket, change)
			c.Must(err)
		}
		c.Settle()
		for bucket, siblings := range map[string]int{"exact": 0, "quorum": 0, "siblings": 2} {
			for range 2 {
				post(bucket, lines, http.StatusOK, fmt.Sprintf(`{"keys":4,"expired":1,"shrunk":%d}`, 1-siblings/2))
			}
			a, two := get(bucket, "a"), get(bucket, "two")
			if string(a.Value) != "new" || len(a.Siblings) > 0 || string(two.Value) != "x" || len(two.Siblings) != siblings || get(bucket, "ttl").Expires.Year() != 2100 {
				t.Errorf("%s: %+v, %+v, %+v", bucket, a, two, get(bucket, "ttl"))
			}
		}

		post("exact", `{"key":"h","hash":{"f":"v"}}`, http.StatusOK, `"keys":1`)
		post("quorum", `{"key":"h","hash":{"f":"v"}}`, wire.NotSupported.HTTPStatus(), "line 1: this needs an exact bucket")
		post("exact", `{"key":"a","value":"newer"}`+"\n"+`{"key":"b"}`, http.StatusBadRequest, "nothing was put: line 2: it has no value")
		if h, a := get("exact", "h"), get("exact", "a"); string(h.Fields["f"]) != "v" || string(a.Value) != "new" {
			t.Errorf("%+v, %+v", h, a)
		}

		// A value that no batch holds, beside short ones of the same partition, and a watcher that must see each once.
		w, err := n.KV().Watch(t.Context(), "exact", nil, "")
		c.Must(err)
		post("exact", fmt.Sprintf(`{"key":"{t}1","value":"v"}`+"\n"+`{"key":"{t}2","value":%q}`+"\n"+`{"key":"{t}3","value":"v"}`, strings.Repeat("v", 300<<10)), http.StatusOK, `"keys":3`)
		seen := map[string]int{}
		for range 3 {
			change, err := w.Next(t.Context())
			c.Must(err)
			seen[string(change.Key)] = len(change.Value)
		}
		if fmt.Sprint(seen) != "map[{t}1:1 {t}2:307200 {t}3:1]" {
			t.Errorf("the watcher has seen %v", seen)
		}
	})
}

func TestExportOfABucketReadsNoOther(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		c.Fill(40, "v")
		for _, bucket := range []string{"a", "defaulu", "the last bucket"} {
			c.Must(n.KV().Put(t.Context(), bucket, []byte("k"), nil, kv.Options{}))
		}
		for bucket, want := range map[string]int{testcluster.Bucket: 40, "a": 1, "defaul": 0, "": 43} {
			lines, skipped := 0, 0
			for p := range 8 {
				c.Must(n.Admin().Export(t.Context(), p, bucket, func(line []byte) error {
					if lines++; line == nil {
						skipped++
					}
					return nil
				}))
			}
			if lines != want || skipped > 0 {
				t.Errorf("bucket %q: %d records were read and %d of them skipped, want %d and none", bucket, lines, skipped, want)
			}
		}
	})
}
