package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// What the stories of the command line share: options for nodes, views of the cluster, and loads.

// seed is the option for a node that joins n's cluster, whatever other nodes run.
func seed(n *node.Node) testcluster.Option {
	return func(s *testcluster.Spec) { s.Join = []string{n.Info().Addr} }
}

// startedNode is a node of a test cluster as ringcore start needs it.
type startedNode struct{ *node.Node }

func (n startedNode) Drain(ctx context.Context, on bool) error { return n.Admin().Drain(ctx, on) }

// startEnds does what ringcore start does with the node that open returns. It must end by itself, with that
// exit code, and say why. dir is the node's data directory.
func (rc operator) startEnds(want int, why, dir string, open func() (*node.Node, error)) {
	rc.t.Helper()
	ctx, cancel := context.WithTimeout(rc.t.Context(), time.Minute)
	defer cancel()
	var said strings.Builder
	a := &base.App{Streams: base.Streams{Out: io.Discard, Err: &said}, Ran: true}
	a.Open = func(context.Context, ringcore.Config) (base.RunningNode, error) {
		n, err := open()
		return startedNode{n}, err
	}
	err := serve.Start(ctx, a, serve.Node{Config: ringcore.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)}})
	if code := a.Report(err, nil); code != want || !strings.Contains(said.String(), why) {
		rc.t.Fatalf("ringcore start: exit %d, want %d and %q: %s", code, want, why, &said)
	}
}

// restartEnds is startEnds for a node that has run before.
func (rc operator) restartEnds(want int, why string, n *node.Node, opts ...testcluster.Option) {
	rc.t.Helper()
	rc.startEnds(want, why, rc.c.Dir(n), func() (*node.Node, error) { return rc.c.TryRestart(n, opts...) })
}

// eventually repeats a command until it succeeds.
func (rc operator) eventually(args ...string) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, "the command succeeds", func() error { return rc.try(args...) })
}

// awaitOutput repeats a command until what it prints, on stdout and then stderr, matches pattern. It returns that.
func (rc operator) awaitOutput(pattern string, args ...string) (out string) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, fmt.Sprintf("ringcore %s prints %s", args, pattern), func() error {
		stdout, stderr, code := rc.run(args...)
		if out = stdout + stderr; !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("exit %d:\n%s", code, out)
		}
		return nil
	})
	return out
}

// get decodes a document of the HTTP API into v.
func (rc operator) get(path string, v any) error {
	status, body := rc.http(http.MethodGet, path, "")
	if status != http.StatusOK {
		return fmt.Errorf("GET %s at %s: %d %s", path, rc.addr(), status, body)
	}
	return json.Unmarshal([]byte(body), v)
}

// awaitView reads a document of the HTTP API until ok accepts it, and returns it.
func awaitView[T any](rc operator, path, what string, ok func(T) bool) (view T) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, what, func() error {
		view = *new(T)
		err := rc.get(path, &view)
		if err == nil && !ok(view) {
			err = fmt.Errorf("%+v", view)
		}
		return err
	})
	return view
}

// members returns the members by name.
func (rc operator) members() map[string]admin.MemberView {
	rc.t.Helper()
	var list []admin.MemberView
	rc.c.Must(rc.get("/v1/members", &list))
	all := make(map[string]admin.MemberView)
	for _, m := range list {
		all[m.Name] = m
	}
	return all
}

// awaitMember waits until ok accepts a member. It gets the zero value if there is none of that name.
func (rc operator) awaitMember(name, what string, ok func(admin.MemberView) bool) {
	rc.t.Helper()
	awaitView(rc, "/v1/members", name+" "+what, func(list []admin.MemberView) bool {
		if i := slices.IndexFunc(list, func(m admin.MemberView) bool { return m.Name == name }); i >= 0 {
			return ok(list[i])
		}
		return ok(admin.MemberView{})
	})
}

func (rc operator) awaitDown(name string) {
	rc.t.Helper()
	rc.awaitMember(name, "is down", func(m admin.MemberView) bool { return m.Name == name && !m.Up })
}

// raft returns the raft leader, if any, and the sorted voters.
func (rc operator) raft() (leader string, voters []string) {
	rc.t.Helper()
	for name, m := range rc.members() {
		if m.Leader {
			leader = name
		}
		if m.Voter {
			voters = append(voters, name)
		}
	}
	slices.Sort(voters)
	return leader, voters
}

func (rc operator) ring() (view admin.RingView) {
	rc.t.Helper()
	rc.c.Must(rc.get("/v1/ring", &view))
	return view
}

// owner returns the first node of a key's preference list.
func (rc operator) owner(key string) string {
	rc.t.Helper()
	var list []admin.PreflistEntry
	rc.c.Must(rc.get("/v1/preflist?bucket=default&n=1&key="+key, &list))
	return list[0].Node
}

// readyz returns an error unless the node is ready.
func (rc operator) readyz() error { return rc.get("/readyz", new(json.RawMessage)) }

// awaitStatus waits until ok accepts the status, and cluster status prints the texts, with the exit code for it.
func (rc operator) awaitStatus(what string, ok func(*admin.StatusView) bool, texts ...string) {
	rc.t.Helper()
	testcluster.Eventually(rc.t, what, func() error {
		var s admin.StatusView
		if err := rc.get("/v1/cluster/status", &s); err != nil || !ok(&s) {
			return errors.Join(err, fmt.Errorf("it is %+v", s))
		}
		table, _, code := rc.run("cluster", "status")
		if want := map[bool]int{true: base.ExitOK, false: base.ExitUnhealthy}[s.Healthy]; code != want {
			return fmt.Errorf("exit %d; healthy: %v", code, s.Healthy)
		}
		return testcluster.Mentions("\n"+table, texts...)
	})
}

// awaitLevel waits until the status has that level, and nothing moves.
func (rc operator) awaitLevel(level string) {
	rc.t.Helper()
	rc.awaitStatus("the cluster is "+level, func(s *admin.StatusView) bool {
		return s.Level == level && s.Moving.Active+s.Moving.Waiting == 0
	}, "\n"+level)
}

// storyKeys is how many keys the stories write with Fill, all with the value "v".
const storyKeys = 100

// wantFilled reads all storyKeys through HTTP, with a query such as r=all.
func (rc operator) wantFilled(query string) {
	rc.t.Helper()
	testcluster.ForEach(rc.t, storyKeys, func(i int) error {
		if status, body := rc.http(http.MethodGet, fmt.Sprintf("/v1/kv/default/key%d?%s", i, query), ""); status != http.StatusOK || body != fmt.Sprint("v", i) {
			return fmt.Errorf("get at %s: %d %s", rc.addr(), status, body)
		}
		return nil
	})
}

// wantEqualReplicas runs a repair, which must compare all storyKeys and find no difference.
func (rc operator) wantEqualReplicas() {
	rc.t.Helper()
	var started admin.RepairStarted
	rc.json(&started, "repair")
	awaitView(rc, "/v1/repairs", "all replicas are compared", func(view admin.RepairsView) bool {
		partitions, compared := 0, int64(0)
		for _, r := range view.Repairs {
			if r.ID != started.ID {
				continue
			}
			if r.Failed > 0 || r.Sent+r.Received > 0 || len(r.Unreached) > 0 {
				rc.t.Fatalf("replicas differ: %+v", r)
			}
			partitions, compared = partitions+r.Done, compared+r.Compared
		}
		return partitions >= started.Partitions && compared >= storyKeys
	})
}

// whileReading runs change while storyKeys are read through the nodes. A read may be refused, but no answer
// may be wrong or "not found".
func (rc operator) whileReading(nodes []*node.Node, change func()) {
	rc.t.Helper()
	var readers sync.WaitGroup
	var right atomic.Int64
	ctx, stop := context.WithCancel(rc.t.Context())
	defer readers.Wait()
	defer stop()
	for _, n := range nodes {
		readers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				i := testenv.Rand(rc.t).IntN(storyKeys)
				switch status, body := rc.at(n).http(http.MethodGet, fmt.Sprint("/v1/kv/default/key", i), ""); {
				case status == http.StatusOK && body == fmt.Sprint("v", i):
					right.Add(1)
				case status == http.StatusOK, status == http.StatusNotFound:
					rc.t.Errorf("key%d at %s: %d %s", i, n.Name(), status, body)
					return
				}
			}
		})
	}
	change()
	before := right.Load()
	time.Sleep(time.Second)
	if after := right.Load() - before; after < 20 {
		rc.t.Errorf("%d reads were answered in the second after the change", after)
	}
}

// underLoad runs change beside ringcore bench --check, which must meet no error and no wrong answer.
func (rc operator) underLoad(change func()) {
	rc.t.Helper()
	var out, said strings.Builder
	var load sync.WaitGroup
	ctx, interrupt := context.WithCancel(rc.t.Context())
	defer load.Wait()
	defer interrupt()
	code, addr := 0, rc.c.Node(0).Info().Addr
	load.Go(func() {
		code = rc.stream(ctx, &out, &said, "bench", "--check", "--json", "--addr", addr, "--duration", "1h", "--callers", "4", "--rate", "100", "--keys", "20")
	})
	time.Sleep(200 * time.Millisecond)
	change()
	time.Sleep(500 * time.Millisecond)
	interrupt()
	load.Wait()
	var result struct{ Check bench.Verdict }
	err := json.Unmarshal([]byte(out.String()), &result)
	if v := result.Check; err != nil || code != base.ExitOK || v.Verdict != "ok" || len(v.Errors) > 0 || v.Puts == 0 || v.Gets == 0 {
		rc.t.Fatalf("bench --check: exit %d, %v\n%s%s", code, err, &out, &said)
	}
}
