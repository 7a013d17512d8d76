package e2e

import (
	"encoding/json"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// checkDuring runs bench --check beside story, and returns its verdict.
func (rc operator) checkDuring(story func(), wantCode int, args ...string) *bench.Verdict {
	rc.t.Helper()
	var background sync.WaitGroup
	background.Go(story)
	defer background.Wait()
	var result struct{ Check *bench.Verdict }
	args = append([]string{"bench", "--check", "--json", "--addr", rc.c.Node(0).Info().Addr, "--callers", "16", "--keys", "100", "--rate", "500"}, args...)
	rc.c.Must(json.Unmarshal([]byte(rc.exits(wantCode, "", args...)), &result))
	return result.Check
}

func TestCheckOfHealthyCluster(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		v := rc.checkDuring(func() {}, base.ExitOK, "--duration", "1s")
		if v.Verdict != "ok" || len(v.Errors) > 0 || !v.Listed || v.Unread != 0 || v.Keys == 0 || v.Gets < uint64(v.Keys) || v.Puts == 0 || v.Deletes == 0 {
			t.Errorf("%+v", v)
		}
	})
}

// The check can fail: a node whose files are set back has lost acknowledged writes.
func TestCheckFindsOldFiles(t *testing.T) {
	older := t.TempDir()
	simulate(t, 1, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n := c.Node(0)
		v := rc.checkDuring(func() {
			time.Sleep(time.Second)
			c.Crash(n)
			c.Must(os.CopyFS(older, os.DirFS(c.Dir(n))))
			c.Restart(n)
			time.Sleep(2 * time.Second)
			c.Crash(n)
			c.Must(os.RemoveAll(c.Dir(n)))
			c.Must(os.CopyFS(c.Dir(n), os.DirFS(older)))
			c.Restart(n)
		}, base.ExitFailed, "--duration", "5s")
		if v.Verdict != "violated" || v.Faults["stale"]+v.Faults["resurrected"]+v.Faults["not_found"] == 0 || len(v.Violations) == 0 {
			t.Errorf("the verdict is %s: %v", v.Verdict, v.Faults)
		}
	})
}

// The check can fail: a node that is cut off takes writes with W=1, and after its crash the others answer with R=1.
func TestCheckFindsWeakQuorums(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n := c.Node(2)
		v := rc.checkDuring(func() {
			time.Sleep(500 * time.Millisecond)
			c.Isolate(n)
			time.Sleep(time.Second)
			c.Crash(n)
		}, base.ExitFailed, "--duration", "2500ms", "--read-quorum", "one", "--write-quorum", "one")
		if v.Verdict != "violated" {
			t.Errorf("with R + W = 2 of 3: %s", v.Summary())
		}
	})
}
