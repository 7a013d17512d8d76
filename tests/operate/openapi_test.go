package operate

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// apiDocument is what a node serves at /v1/openapi.json.
type apiDocument struct {
	Paths      map[string]map[string]apiOperation
	Components struct {
		Schemas   map[string]map[string]any
		Responses map[string]apiReply
	}
}

type apiOperation struct {
	OperationID string
	Responses   map[string]apiReply
}

type apiReply struct {
	Ref     string `json:"$ref"`
	Content map[string]struct {
		Schema     map[string]any
		ItemSchema map[string]any `json:"x-itemSchema"`
	}
}

// apiCall is one request of the walk through the API.
type apiCall struct {
	node         *node.Node
	method, path string // with the query
	body         string
	headers      []string // name, value, ...
	want         int
}

// unlikely are the answers that the test does not wait for: of a node that is not ready, to who aborts
// a transfer before it has ended, and to who replaces a lost member by a new one. The answers to workers are in
// tests/workers.
var unlikely = []string{
	"getReadyz 503", "postTransfersAbort 200", "postClusterForceReplace 200",
	"postWorkServicePoll 200", "postWorkServicePoll 204", "postWorkServiceReport 200", "postWorkServiceCommand 200",
}

// TestAnswersAreAsDescribed calls every operation that a live node says it has:
// no answer has a field too many or too few, or of another type, and every answer that is described has come but the
// unlikely.
func TestAnswersAreAsDescribed(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Join(testcluster.Alone)
		walk := newAPIWalk(t, c, n1)
		events, logs := walk.follow(n1, "/v1/events", "transfer"), walk.follow(n1, "/v1/logs", "log")
		changes := walk.follow(n1, "/v1/watch", "change")
		walk.call(apiCall{node: n1, method: "PUT", path: "/v1/kv/default/watched", body: "v", want: 204})
		changes()

		walk.call(apiCall{node: n1, method: "GET", path: "/v1/ring", headers: []string{"If-None-Match", fmt.Sprintf(`"%d"`, state(n1).Epoch)}, want: 304})
		for _, call := range slices.Concat(apiReads(n1), apiKeys(n1), apiChanges(n1, n2, n3)) {
			walk.call(call)
		}
		plan, err := n1.Admin().Plan(t.Context())
		c.Must(err)
		walk.call(apiCall{node: n1, method: "POST", path: "/v1/cluster/commit", body: `{"plan":"` + plan.Plan + `"}`, want: 200})
		events()
		logs()
		c.AwaitStop(n2) // it has handed over to n3
		c.Settle()
		c.Stop(n3)
		c.Settle()
		for _, call := range apiForced(n1) {
			walk.call(call)
		}
		alone := c.Restart(c.Join(testcluster.Alone, notes), testcluster.Services())
		walk.call(apiCall{node: alone, method: "POST", path: "/v1/cluster/remove-service", body: `{"service":"notes"}`, want: 200})
		for _, path := range []string{"/v1/services", "/v1/cluster/status", "/v1/cluster/plan", "/v1/backup"} {
			walk.call(apiCall{node: alone, method: "GET", path: path, want: 200})
		}
		banker := c.Join(testcluster.Alone, withBank)
		for _, call := range apiServices(banker) {
			walk.call(call)
		}
		for _, call := range apiStandby(c.Join(testcluster.Alone)) {
			walk.call(call)
		}
		for path, operations := range walk.doc.Paths {
			for method, o := range operations {
				for status := range o.Responses {
					if answer := o.OperationID + " " + status; !slices.Contains(unlikely, answer) && status != "default" && !walk.seen[answer] {
						t.Errorf("%s %s: no answer %s has come", strings.ToUpper(method), path, status)
					}
				}
			}
		}
	})
}

// apiStandby makes a new cluster a standby, promotes it, and restores nothing into it.
func apiStandby(n *node.Node) (calls []apiCall) {
	var round, noRecords bytes.Buffer // which do not fail
	out, _ := rounds.NewWriter(&round, &rounds.Head{Partitions: 8})
	_, _ = out.End(&rounds.Round{}), wire.NewBlockWriter(&noRecords).End()
	for _, call := range [][2]string{
		{"/v1/standby/import/begin", `{"archive":"a","base":"b","to":1}`},
		{"/v1/standby/import/records?archive=a", round.String()},
		{"/v1/standby/import/end", `{"archive":"a","from":0,"to":{"number":1,"writer":"w"},"serve":true}`},
		{"/v1/standby/supersede", `{"archive":"a","segment":2,"by":"another"}`},
		{"/v1/standby/demote", "{}"},
		{"/v1/standby/promote", `{"without_archive":true,"stopped":true,"accept_loss":true}`},
		{"/v1/restore/begin", `{"backup":"b"}`},
		{"/v1/restore/end", `{"backup":"b"}`},
		{"/v1/merge/kv", noRecords.String()},
	} {
		calls = append(calls, apiCall{node: n, method: "POST", path: call[0], body: call[1], want: 200}, apiCall{node: n, method: "GET", path: "/v1/standby", want: 200})
		if call[0] == "/v1/restore/begin" {
			calls = append(calls, apiCall{node: n, method: "GET", path: "/v1/restore/kv/0?of=8", want: 200})
		}
	}
	return calls
}

func apiServices(n *node.Node) (calls []apiCall) {
	for _, line := range []string{
		"POST /v1/services/bank/plan/k {}", "GET /v1/services/bank/times/k ", "POST /v1/services/bank/total ",
		"GET /v1/services/bank ", "GET /v1/services/bank/openapi.json ", "GET /v1/activity/bank ", "GET /v1/pending/bank ", "GET /v1/parked/bank ",
		`POST /v1/parked/bank/retry {"all":true}`, `POST /v1/parked/bank/drop {"all":true}`,
		"POST /v1/pending/bank/pause ", `POST /v1/pending/bank/park {"all":true}`, `POST /v1/pending/bank/drop {"all":true}`,
		"POST /v1/pending/bank/resume ", "GET /v1/state/bank?key=ann ", "POST /v1/migrate/bank {}",
		`POST /v1/services/bank/deposit/ann {"n":1}`, "DELETE /v1/state/bank?key=ann ",
	} {
		words := strings.Split(line, " ")
		calls = append(calls, apiCall{node: n, method: words[0], path: words[1], body: words[2], want: 200})
	}
	return calls
}

func apiReads(n *node.Node) []apiCall {
	get := func(path string) apiCall { return apiCall{node: n, method: "GET", path: path, want: 200} }
	calls := []apiCall{{node: n, method: "GET", path: "/v1/ring", headers: []string{"If-None-Match", `"*"`}, want: 200}}
	for _, path := range []string{
		"/", "/livez", "/readyz", "/metrics", "/v1/openapi.json", "/v1/ring", "/v1/members", "/v1/capabilities", "/v1/services", "/v1/transfers", "/v1/transfers/limits",
		"/v1/cluster/status", "/v1/cluster/plan", "/v1/repairs", "/v1/preflist?key=k&n=1", "/v1/load", "/v1/vnodes", "/v1/vnodes?node=n1&partition=3", "/v1/explain?key=k",
		"/v1/ping?key=k", "/v1/buckets/b", "/v1/buckets", "/v1/backup", "/debug/pprof/",
		"/v1/cluster/events?since=1h", "/v1/history", "/v1/traffic", "/v1/usage", "/v1/capabilities/stored", "/v1/nodes/n1/log",
	} {
		calls = append(calls, get(path))
	}
	for _, path := range []string{"/v1/preflist", "/v1/explain", "/v1/vnodes?partition=x", "/v1/kv/b?list=cats", "/v1/ping?timeout=never"} {
		calls = append(calls, apiCall{node: n, method: "GET", path: path, want: 400})
	}
	return calls
}

func apiKeys(n *node.Node) []apiCall {
	call := func(method, path, body string, want int, headers ...string) apiCall {
		return apiCall{n, method, path, body, headers, want}
	}
	var noRecords strings.Builder
	_ = wire.NewBlockWriter(&noRecords).End() // to memory
	return []apiCall{
		call("PUT", "/v1/buckets/b", `{"siblings":true,"w":"all","sloppy":false}`, 200),
		call("PUT", "/v1/buckets/b", `{"cats":1}`, 400),
		call("GET", "/v1/kv/b/k", "", 404),
		call("PUT", "/v1/kv/b/k?w=all", "v", 204),
		call("PUT", "/v1/kv/b/k", "v", 412, "If-None-Match", "*"),
		call("GET", "/v1/kv/b/k?r=one", "", 200),
		call("GET", "/v1/kv/b/k", "", 304, "If-None-Match", "*"),
		call("GET", "/v1/kv/b?list=keys", "", 200),
		call("GET", "/v1/kv/b?list=values", "", 200),
		call("PUT", "/v1/kv/b/k", "w", 204), // of nobody who has seen the first
		call("GET", "/v1/kv/b/k", "", 300),
		call("GET", "/v1/explain?bucket=b&key=k", "", 200),
		call("DELETE", "/v1/kv/b/k", "", 300),
		call("PUT", "/v1/kv/b/k", "x", 204),
		call("DELETE", "/v1/kv/b/k", "", 200),
		call("DELETE", "/v1/kv/b", "", 200),
		call("POST", "/v1/users", `{"name":"app","role":"read","buckets":["b"]}`, 200),
		call("GET", "/v1/users", "", 200),
		call("GET", "/v1/backup/users", "", 200),
		call("POST", "/v1/restore/users", `{"users":[{"name":"app","removed":"2000-01-01T00:00:00Z"}]}`, 200),
		call("POST", "/v1/restore/users", `{"users":[{"name":"new","role":"read"}]}`, 400),
		call("POST", "/v1/users/app/rotate", "", 200),
		call("DELETE", "/v1/users/app", "", 200),
		call("POST", "/v1/users/app/rotate", "", 404),
		call("GET", "/v1/session", "", 200),
		call("POST", "/v1/session", "", 200),
		call("DELETE", "/v1/session", "", 204),
		call("POST", "/v1/backup/kv/0", "", 200),
		call("GET", "/v1/export/0", "", 200),
		call("GET", "/v1/rounds", "", 200),
		call("POST", "/v1/rounds", `{"after":{"archive":"a"},"begin":true}`, 200),
		call("GET", "/v1/base/kv/0?of=8", "", 200),
		call("POST", "/v1/rounds/failed", `{"error":"there is no room"}`, 200),
		call("POST", "/v1/rounds/end", `{"archive":"b"}`, 409),
		call("POST", "/v1/rounds/end", `{"archive":"a"}`, 200),
		call("POST", "/v1/import?bucket=b", `{"key":"k","value":"v"}`, 200),
		call("POST", "/v1/restore/kv/0?of=8", noRecords.String(), 200),
		call("POST", "/v1/restore/kv/0", "", 400),
	}
}

func apiChanges(n1, n2, n3 *node.Node) []apiCall {
	post := func(n *node.Node, path, body string, want int) apiCall {
		return apiCall{node: n, method: "POST", path: path, body: body, want: want}
	}
	return []apiCall{
		post(n1, "/v1/cluster/set", `{"node":"n1","weight":2}`, 200),
		post(n1, "/v1/cluster/set", `{"partitions":12}`, 400),
		post(n1, "/v1/cluster/set", `{"partitions":64}`, 200),
		post(n1, "/v1/cluster/remove-service", `{"service":"kv"}`, 409),
		post(n1, "/v1/cluster/leave", `{"node":"n2"}`, 200),
		{node: n1, method: "GET", path: "/v1/cluster/plan", want: 200},
		{node: n1, method: "DELETE", path: "/v1/cluster/plan", want: 200},
		post(n1, "/v1/cluster/commit", `{"plan":"0"}`, 409),
		post(n1, "/v1/cluster/replace", `{"old":"n2","new":"n3"}`, 409),
		post(n1, "/v1/cluster/set", `{"node":"n1","zone":"z","commit":true}`, 200),
		post(n1, "/v1/transfers/limits", `{"in":3,"node":"n2"}`, 200),
		post(n1, "/v1/transfers/limits", `{"in":0}`, 400),
		post(n1, "/v1/repair", `{}`, 202),
		{node: n1, method: "GET", path: "/v1/repairs", want: 200},
		{node: n1, method: "GET", path: "/v1/cluster/losses", want: 200},
		post(n1, "/v1/cluster/accept-loss", `{"id":"0"}`, 409),
		post(n1, "/v1/cluster/accept-loss", `{"id":"e3b0c44298fc1c14"}`, 200), // the id of no losses
		post(n1, "/v1/cluster/rotate-gossip-key", `{}`, 200),
		post(n2, "/v1/cluster/init", "", 200),
		post(n2, "/v1/node/drain", `{}`, 200),
		post(n2, "/v1/nodes/n2/drain", "", 200),
		post(n2, "/v1/node/resume", `{"node":"n2"}`, 200),
		post(n2, "/v1/nodes/n2/resume", "", 200),
		post(n2, "/v1/node/resume", `{"node":"n1"}`, 409),
		post(n1, "/v1/transfers/abort", `{"session":"0"}`, 404),
		post(n3, "/v1/cluster/join", `{"seed":"`+n1.Info().Addr+`"}`, 200),
		post(n1, "/v1/cluster/replace", `{"old":"n2","new":"n3"}`, 200),
		{node: n1, method: "GET", path: "/v1/cluster/plan", want: 200},
		{node: n1, method: "GET", path: "/v1/cluster/status", want: 200},
	}
}

// apiForced are what is asked for a node that is away, n3.
func apiForced(n *node.Node) []apiCall {
	var calls []apiCall
	for _, x := range []struct {
		path, body string
		want       int
	}{
		{"down", `{"node":"n3"}`, 200}, {"force-remove", `{"node":"n3","stopped":true}`, 200}, {"force-replace", `{"old":"n3","new":"n4"}`, 409},
	} {
		calls = append(calls, apiCall{node: n, method: "POST", path: "/v1/cluster/" + x.path, body: x.body, want: x.want},
			apiCall{node: n, method: "GET", path: "/v1/cluster/plan", want: 200}, apiCall{node: n, method: "DELETE", path: "/v1/cluster/plan", want: 200})
	}
	return append(calls, apiCall{node: n, method: "GET", path: "/v1/cluster/status", want: 200}, apiCall{node: n, method: "GET", path: "/v1/vnodes", want: 200})
}

// apiWalk calls a node and holds its answers against what it says of them.
type apiWalk struct {
	t    *testing.T
	c    *testcluster.Cluster
	doc  apiDocument
	seen map[string]bool // operation and status
}

func newAPIWalk(t *testing.T, c *testcluster.Cluster, n *node.Node) *apiWalk {
	w := &apiWalk{t: t, c: c, seen: map[string]bool{}}
	_, doc := c.Request(n, "GET", "/v1/openapi.json", "")
	if err := json.Unmarshal([]byte(doc), &w.doc); err != nil || len(w.doc.Paths) < 30 {
		t.Fatalf("%d paths, %v", len(w.doc.Paths), err)
	}
	return w
}

// call makes one request and checks its answer.
func (w *apiWalk) call(c apiCall) {
	w.t.Helper()
	res, body := w.c.Request(c.node, c.method, c.path, c.body, c.headers...)
	if res.StatusCode != c.want {
		w.t.Errorf("%s %s: %d %s, want %d", c.method, c.path, res.StatusCode, body, c.want)
		return
	}
	if err := w.check(c.method, c.path, res, []byte(body)); err != nil {
		w.t.Errorf("%s %s: %d: %v\n%s", c.method, c.path, res.StatusCode, err, body)
	}
}

// check compares an answer with what is said of it.
func (w *apiWalk) check(method, path string, res *http.Response, body []byte) error {
	o, reply, err := w.described(method, path, res.StatusCode)
	if err != nil {
		return err
	}
	w.seen[fmt.Sprint(o.OperationID, " ", res.StatusCode)] = true
	media, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";")
	if len(reply.Content) == 0 {
		if len(body) > 0 {
			return fmt.Errorf("an answer with a body")
		}
		return nil
	}
	content, ok := reply.Content[media]
	switch {
	case !ok:
		return fmt.Errorf("the content type is %q", media)
	case content.ItemSchema != nil:
		for line := range strings.Lines(string(body)) {
			if err := w.doc.valid([]byte(line), content.ItemSchema); err != nil {
				return err
			}
		}
	case content.Schema != nil:
		return w.doc.valid(body, content.Schema)
	}
	return nil
}

// described finds what is said of an answer.
func (w *apiWalk) described(method, path string, status int) (apiOperation, apiReply, error) {
	path, _, _ = strings.Cut(path, "?")
	for template, operations := range w.doc.Paths {
		pattern := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(regexp.QuoteMeta(template), `[^/]+`)
		pattern = regexp.MustCompile(`\\\{\w+\\\}`).ReplaceAllString(pattern, `[^/]+`)
		o, ok := operations[strings.ToLower(method)]
		if !ok || !regexp.MustCompile("^"+pattern+"$").MatchString(path) {
			continue
		}
		reply, ok := o.Responses[fmt.Sprint(status)]
		if !ok {
			name := o.Responses["default"].Ref
			reply = w.doc.Components.Responses[name[strings.LastIndex(name, "/")+1:]]
		}
		return o, reply, nil
	}
	return apiOperation{}, apiReply{}, fmt.Errorf("the operation is not described")
}

// follow opens a stream and returns a function that waits for an event of that name and checks it.
func (w *apiWalk) follow(n *node.Node, path, name string) (check func()) {
	w.t.Helper()
	res, err := w.c.HTTP().Get("http://" + n.Info().HTTPAddr + path)
	w.c.Must(err)
	o, reply, err := w.described("GET", path, res.StatusCode)
	content := reply.Content["text/event-stream"]
	if err != nil || content.ItemSchema == nil || res.Header.Get("Content-Type") != "text/event-stream" {
		w.t.Fatalf("%s: %d %s: %v", path, res.StatusCode, res.Header.Get("Content-Type"), err)
	}
	w.seen[o.OperationID+" 200"] = true
	return func() {
		w.t.Helper()
		defer time.AfterFunc(time.Minute, func() { _ = res.Body.Close() }).Stop()
		defer res.Body.Close()
		lines := bufio.NewScanner(res.Body)
		for event := ""; lines.Scan(); {
			field, value, _ := strings.Cut(lines.Text(), ": ")
			switch field {
			case "event":
				event = value
			case "data":
				if err := w.doc.valid([]byte(value), content.ItemSchema); err != nil {
					w.t.Errorf("%s: %s: %v", path, value, err)
				}
				if event == name {
					return
				}
			}
		}
		w.t.Errorf("%s ended without an event %s: %v", path, name, lines.Err())
	}
}
