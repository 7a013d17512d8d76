package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/fakenode"
)

// fakeCluster stands behind the real HTTP API: a fake node that shows threeMembers, and a key/value store in a map.
type fakeCluster struct {
	node *fakenode.Node

	mu       sync.Mutex
	missing  bool              // a listing does not see partition 7
	values   map[string]string // under "bucket key"
	requests []string          // of the key/value API
}

func newFakeAPI(f *fakeCluster) *httptest.Server {
	f.node = fakenode.New(threeMembers())
	f.values = map[string]string{}
	return httptest.NewServer(admin.Handler(f.node, f.kv(), admin.Options{Logger: slog.New(slog.DiscardHandler)}))
}

// setDown says whether n3 is down.
func (f *fakeCluster) setDown(down bool) {
	f.node.Set(func(s *fakenode.State) {
		s.Members = fakeMembers(down)
		s.Status = fakeStatus(down)
	})
}

// losePartition hides partition 7 from listings and backups. f.mu is held.
func (f *fakeCluster) losePartition() {
	f.missing = true
	f.node.Set(func(s *fakenode.State) { s.Unreadable = []int{7} })
}

// kv answers as the key/value API does, from the map.
func (f *fakeCluster) kv() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/ping", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"partition":3,"index":"68507889249886074290797726533575766546371837952","node":"n2","node_id":"0000000000000002"}`)
	})
	mux.HandleFunc("/v1/kv/{bucket}/{key}", f.key)
	mux.HandleFunc("/v1/kv/{bucket}", f.bucket)
	return mux
}

func (f *fakeCluster) note(r *http.Request) {
	q := maps.Clone(r.URL.Query())
	delete(q, "timeout")
	f.requests = append(f.requests, strings.TrimSuffix(r.Method+" "+r.URL.EscapedPath()+"?"+q.Encode(), "?"))
}

func (f *fakeCluster) key(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.note(r)
	key := r.PathValue("bucket") + " " + r.PathValue("key")
	value, found := f.values[key]
	switch {
	case r.PathValue("key") == "lost":
		problem.Write(w, r, wire.Errorf(wire.QuorumNotMet, "1 of 2 replicas answered"))
		return
	case r.PathValue("key") == "twins" && r.Method == "GET":
		w.Header().Set("X-Ringcore-Context", "both")
		w.WriteHeader(http.StatusMultipleChoices)
		fmt.Fprint(w, `["b25l","dHdv"]`)
		return
	case r.Method == "PUT" && found && r.Header.Get("If-None-Match") == "*",
		r.Method == "PUT" && r.Header.Get("If-Match") != "" && r.Header.Get("If-Match") != `"ctx"`:
		problem.Write(w, r, wire.Errorf(wire.Unmet, "the key is not as the condition says"))
		return
	case r.Method == "PUT":
		b, _ := io.ReadAll(r.Body)
		f.values[key] = string(b)
		w.WriteHeader(http.StatusNoContent)
		return
	case !found:
		problem.Write(w, r, wire.Errorf(wire.NotFound, "no such key"))
		return
	case r.Method == "DELETE":
		delete(f.values, key)
	}
	w.Header().Set("X-Ringcore-Context", "ctx")
	_, _ = io.WriteString(w, value)
}

func (f *fakeCluster) bucket(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.note(r)
	if r.Method == "DELETE" {
		n := len(f.values)
		clear(f.values)
		fmt.Fprintf(w, `{"complete":true,"missing":[],"deleted":%d}`, n)
		return
	}
	e := json.NewEncoder(w)
	for i, key := range slices.Sorted(maps.Keys(f.values)) {
		// The parts of two nodes arrive mixed up.
		line := map[string]any{"partition": 8 - i%2, "node": fakeNames[i%2]}
		if _, k, _ := strings.Cut(key, " "); r.URL.Query().Get("list") == "keys" {
			line["key"] = k
		} else {
			line["value"] = f.values[key]
		}
		_ = e.Encode(line)
	}
	if f.missing {
		fmt.Fprintln(w, `{"complete":false,"missing":[7],"error":{"code":"unavailable","detail":"unavailable: n3 does not answer"}}`)
		return
	}
	fmt.Fprintln(w, `{"complete":true,"missing":[]}`)
}
