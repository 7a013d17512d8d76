package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// storeAll writes keys and values of every byte, and of every size up to the limits.
func storeAll(t *testing.T, c *client.Client) (keys int) {
	t.Helper()
	r := rand.New(rand.NewPCG(1, 2))
	bytesOf := func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		return b
	}
	put := func(bucket string, key, value []byte, o client.WriteOptions) {
		t.Helper()
		if err := c.Put(t.Context(), bucket, key, value, o); err != nil {
			t.Fatalf("put %d bytes under a key of %d: %v", len(value), len(key), err)
		}
		keys++
	}
	for b := range 256 {
		put("bytes", []byte{byte(b)}, []byte{byte(b)}, client.WriteOptions{})
	}
	later := client.WriteOptions{Expires: time.Now().Add(time.Hour)}
	for size := 1; size <= codec.MaxKey; size *= 4 {
		put(string(bytesOf(1+r.IntN(codec.MaxBucket))), bytesOf(size), bytesOf(r.IntN(1000)), later)
	}
	put(string(bytesOf(codec.MaxBucket)), bytesOf(codec.MaxKey), nil, client.WriteOptions{})
	put("large", []byte("zeros"), make([]byte, codec.MaxValue), client.WriteOptions{})
	put("large", []byte("any"), bytesOf(codec.MaxValue), later)
	put("siblings", []byte("k"), []byte("one"), client.WriteOptions{})
	put("siblings", []byte("k"), bytesOf(300_000), later)
	return keys - 1
}

// Whatever the store can hold comes back from an export into a cluster that was empty.
func TestExportBringsBackAll(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 1, node.Config{Storage: "memory", Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		rc.ok("bucket", "set", "siblings", "siblings=true")
		keys := storeAll(t, c.Client(client.Config{}))
		export := func(rc operator) []string {
			return slices.Sorted(strings.SplitSeq(rc.ok("kv", "export", "--all"), "\n"))
		}
		before := export(rc)

		rc = rc.at(c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = 16 }))
		rc.ok("bucket", "set", "siblings", "siblings=true")
		rc.input(strings.Join(before, "\n")).ok("kv", "import")
		after := export(rc)
		if len(before) != keys || len(after) != keys {
			t.Fatalf("%d keys make %d lines, which come back as %d", keys, len(before), len(after))
		}
		for i := range before {
			if before[i] != after[i] {
				t.Fatalf("%.200q\ncame back as %.200q", before[i], after[i])
			}
		}
	})
}

// exported is what kv export says of a bucket, by key. Siblings have commas between them.
func (rc operator) exported(bucket string) map[string]string {
	rc.t.Helper()
	got := map[string]string{}
	for text := range strings.Lines(rc.ok("kv", "export", "--bucket", bucket)) {
		var line codec.Line
		rc.c.Must(json.Unmarshal([]byte(text), &line))
		var values []string
		for _, v := range line.Values() {
			values = append(values, string(v.Value))
		}
		if _, twice := got[string(line.Key)]; twice || string(line.Bucket) != bucket {
			rc.t.Errorf("%s comes twice, or is of another bucket", line.Key)
		}
		got[string(line.Key)] = strings.Join(values, ",")
	}
	return got
}

// With one of three nodes dead, buckets are written to a file, lost, and put back.
func TestExportAndImport(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		file := filepath.Join(t.TempDir(), "all.jsonl")
		c.Fill(storyKeys, "v")
		rc.input("\x00\xfe").ok("kv", "put", "-b", "b/", "k\xff\n", "-")
		rc.ok("bucket", "set", "carts", "siblings=true")
		for _, value := range []string{"milk", "eggs", "ham"} {
			rc.ok("kv", "put", "-b", "carts", "anna", value)
		}
		c.Crash(c.Node(2))
		rc.ok("kv", "export", "--all", file)
		for _, bucket := range []string{"b/", "default", "carts"} {
			rc.ok("kv", "clear", "-b", bucket, "--yes")
		}
		for range 2 { // the second time changes nothing
			rc.ok("kv", "import", file)
		}
		c.WantFilled(storyKeys, "v")
		if all, odd, carts := rc.exported("default"), rc.exported("b/"), rc.exported("carts"); len(all) != storyKeys ||
			!maps.Equal(odd, map[string]string{"k\xff\n": "\x00\xfe"}) || strings.Count(carts["anna"], ",") != 2 {
			t.Errorf("%d keys, %q, %q", len(all), odd, carts)
		}
		rc.exits(base.ExitRefused, "--yes", "kv", "export", "--all", file)
		rc.ok("kv", "export", "--yes", "-b", "b/", file)

		later := fmt.Sprintf(`{"bucket":"ttl","key":"later","value":"v","expires":%q}`, time.Now().Add(time.Hour).UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano))
		_, said, code := rc.input(later+`
{"bucket":"ttl","key":"past","value":"v","expires":"2020-01-01T00:00:00Z"}

{"bucket":"ttl","key":"two","siblings":[{"value":"new"},{"value":{"base64":"/w=="}}]}
`).run("kv", "import")
		if code != base.ExitOK || testcluster.Mentions(said, "1 keys had expired", "1 keys had several values") != nil {
			t.Errorf("import: exit %d, %s", code, said)
		}
		if out := rc.ok("kv", "export", "-b", "ttl"); !strings.Contains(out, later) || strings.Count(out, "\n") != 1 {
			t.Errorf("got %s\nwant %s", out, later)
		}

		rc.input(`{"bucket":"b","key":"k","value":"v"}`+"\n"+`{"key":1}`).exits(base.ExitUsage, "line 2", "kv", "import")
		rc.input(`{"bucket":"b","key":"k","value":{"name":"Anna"}}`).exits(base.ExitUsage, "line 1", "kv", "import")
		rc.input(`{"bucket":"b","key":"k","value":"a"}{"bucket":"b","key":"l","value":"b"}`).exits(base.ExitUsage, "line 1", "kv", "import")
		if got := rc.exported("b")["k"]; got != "v" {
			t.Errorf("lines that were refused have left %q", got)
		}
	})
}
