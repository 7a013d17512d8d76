package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// awaitOutput runs command until its output matches pattern.
func (p *process) awaitOutput(command, pattern string) {
	p.t.Helper()
	until(p.t, command+" prints "+pattern, func() error {
		out, errs, code := p.ringcore(strings.Fields(command)...)
		if !regexp.MustCompile(pattern).MatchString(out + errs) {
			return fmt.Errorf("exit %d:\n%s%s", code, out, errs)
		}
		return nil
	})
}

func TestInspectARealNode(t *testing.T) {
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8")
	for _, key := range []string{"u&3", "a", "u&1", "z", "u&2"} {
		n1.ok("kv", "put", key, "value")
	}
	n1.awaitOutput("kv keys --prefix u&", `KEY\n.* u&1\n.* u&2\n.* u&3\n$`)
	n1.awaitOutput("kv keys --limit 2", `KEY\n.* a\n.* u&1\nthere are more keys`)
	var page listing
	if err := json.Unmarshal([]byte(n1.ok("kv", "keys", "--limit", "4", "-o", "json")), &page); err != nil {
		t.Fatal(err)
	}
	n1.awaitOutput("kv keys --cursor="+page.Next, `KEY\n.* z\n$`)
	n1.awaitOutput("kv keys --limit 0", "the limit is 0")
	n1.awaitOutput("explain u&1", `(?m)^n1 +0 .* #1 .* "value"$`)
	n1.awaitOutput("explain missing", `(?m)^n1 .* none$`)

	earliest := time.Now().Add(time.Hour).Truncate(time.Second)
	n1.ok("kv", "put", "a", "value", "--ttl", "1h")
	var got struct{ Expires time.Time }
	err := json.Unmarshal([]byte(n1.ok("kv", "get", "a", "-o", "json")), &got)
	if err != nil || got.Expires.Before(earliest) || time.Until(got.Expires) > time.Hour+time.Second {
		t.Errorf("--ttl 1h expires at %s: %v", got.Expires, err)
	}
	n1.awaitOutput("kv put z value --ttl 0s", "the time to live is 0s")
	n1.ok("kv", "put", "z", "value", "--ttl", "50ms")
	n1.awaitOutput("kv get z", "not found")
}

// A node may end a page early, for example because the keys are long.
func TestKeysFollowPages(t *testing.T) {
	t.Parallel()
	url := handle(t, func(w http.ResponseWriter, r *http.Request) {
		key := r.FormValue("cursor") + r.FormValue("limit")
		fmt.Fprintf(w, `{"partition":%d,"key":%q} {"complete":true,"next":%[2]q}`, len(key)%2, key)
	})
	got := cli(t.Context(), nil, "kv", "keys", "--limit", "3", "--endpoint", url)
	if !regexp.MustCompile(`KEY\n1 +3\n0 +32\n1 +321\n$`).MatchString(got.stdout) {
		t.Errorf("%+v", got)
	}
}
