package e2e

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/data"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestInspectANode(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		prints := func(command, pattern string) {
			t.Helper()
			rc.awaitOutput(pattern, strings.Fields(command)...)
		}
		for _, key := range []string{"u&3", "a", "u&1", "z", "u&2"} {
			c.Put(key, "value")
		}
		prints("kv keys --prefix u&", `KEY\n.* u&1\n.* u&2\n.* u&3\n$`)
		prints("kv keys --limit 2", `KEY\n.* a\n.* u&1\nthere are more keys`)
		var page data.Listing
		rc.json(&page, "kv", "keys", "--limit", "4")
		prints("kv keys --cursor="+page.Next, `KEY\n.* z\n$`)
		prints("kv keys --limit 0", "the limit is 0")
		prints("explain u&1", `(?m)^n1 +0 .* #1 .* "value"$`)
		prints("explain missing", `(?m)^n1 .* none$`)

		earliest := time.Now().Add(time.Hour).Truncate(time.Second)
		rc.ok("kv", "put", "a", "value", "--ttl", "1h")
		var got struct{ Expires time.Time }
		if rc.json(&got, "kv", "get", "a"); got.Expires.Before(earliest) || time.Until(got.Expires) > time.Hour+time.Second {
			t.Errorf("--ttl 1h expires at %s", got.Expires)
		}
		prints("kv put z value --ttl 0s", "the time to live is 0s")
		rc.ok("kv", "put", "z", "value", "--ttl", "50ms")
		prints("kv get z", "not found")

		prints("bucket usage", `default +4 +\d+ B`)
		prints("node vnodes n1", `kv +7 +0 +(serving|idle)`)
		prints("node log n1 --limit 1", `^\S+ \S+ [A-Z]+ .*\n$`)
		prints("node history n1 --since never", "since is")
		prints("events --kind leader", `info +leader +.*n1`)
	})
}

// A node may end a page early, for example because the keys are long.
func TestKeysFollowPages(t *testing.T) {
	t.Parallel()
	url := handle(t, func(w http.ResponseWriter, r *http.Request) {
		key := r.FormValue("cursor") + r.FormValue("limit")
		fmt.Fprintf(w, `{"partition":%d,"key":%q} {"complete":true,"next":%[2]q}`, len(key)%2, key)
	})
	got := runCLI(t.Context(), nil, "kv", "keys", "--limit", "3", "--endpoint", url)
	if !regexp.MustCompile(`KEY\n1 +3\n0 +32\n1 +321\n$`).MatchString(got.stdout) {
		t.Errorf("%+v", got)
	}
}

func TestDiagnosticViews(t *testing.T) {
	t.Parallel()
	const change = `"change":{"percent":25,"bytes":1000,"total_bytes":4000,"waits_for":"a leader"}`
	const progress = `; waiting for a leader; 25.0% done; 1.0 kB of 4.0 kB`
	for _, c := range []struct{ command, response, want string }{
		{"transfers", `{` + change + `}`, progress},
		{"events", `{` + change + `}`, progress},
		{"cluster status", `{"transfers":{` + change + `}}`, progress},
		{"cluster status", `{"healthy":true,"failing":[{"bucket":"b","requests":40,"errors":10}]}`, `^healthy\nwarning: 25% of requests to bucket b`},
		{"traffic", `{"buckets":[{"bucket":"b","reads_per_s":120.4,"errors_per_s":0.02}],"silent":["n3"]}`, `b +120 +0 +0.02 +-\n.*no report from n3`},
		{"traffic hot", `{"hot_keys":[{"key":"/w==","encoding":"base64","per_s":50}]}`, `50 .* base64:/w==`},
		{"traffic slow", `{"slow":[{"key":"k","ms":1500,"code":"deadline"}]}`, `1.5s +deadline .* k`},
		{"bucket usage", `{"buckets":[{"bucket":"b","keys":9,"estimated":true}]}`, `b +~9 .*\n.*could not be read`},
		{"node history n1", `{"nodes":[{"samples":[{"p99_us":1500},{"cpu":0.5}]}]}`, `50%.*\n.*1.50ms`},
		{"explain k", `{"copies":[{"version":"a"},{"version":"b","deleted":true},{"error":"down"}]}`, `#1.*\n.*#2.*tombstone\n.*unknown: down`},
	} {
		url := handle(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, c.response) })
		got := runCLI(t.Context(), nil, append(strings.Fields(c.command), "--endpoint", url)...)
		if !regexp.MustCompile(c.want).MatchString(got.stdout + got.err) {
			t.Errorf("%s: want %s in %+v", c.command, c.want, got)
		}
	}
}

func TestWatchedEventsArePrintedOnce(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var asked atomic.Int32
	url := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		switch asked.Add(1) {
		case 1, 3: // the third answer is that of a node that lags
			fmt.Fprint(w, `{"events":[{"id":"b"},{"id":"a"}]}`)
		case 2, 4:
			fmt.Fprint(w, `{"events":[{"id":"d"},{"id":"c"},{"id":"b"},{"id":"a"}]}`)
		default:
			interrupt()
		}
	})
	got := runCLI(ctx, nil, "events", "-w", "--interval", "1ms", "--limit", "1", "-o", "json", "--endpoint", url)
	if got.code != base.ExitOK || !regexp.MustCompile(`^{"id":"b".*\n{"id":"c".*\n{"id":"d".*\n$`).MatchString(got.stdout) {
		t.Errorf("%+v", got)
	}
}
