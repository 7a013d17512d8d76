package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
)

// with makes p's next start one of another binary and environment; an empty binary is
// the one under test.
func (p *process) with(binary string, env ...string) {
	p.env, p.spawn = env, nil
	if binary != "" {
		p.spawn = startAs(binary)
	}
}

// startAs starts a command of ringcore with another binary.
func startAs(binary string) func(*exec.Cmd) error {
	return func(cmd *exec.Cmd) error {
		cmd.Path = binary
		return cmd.Start()
	}
}

// mixedNodes are n nodes with three replicas, on disk, all of one binary. Those of the binary
// under test have quorum buckets.
func mixedNodes(t *testing.T, n int, binary string, env ...string) []*process {
	t.Helper()
	dir := t.TempDir()
	var nodes []*process
	for i := range n {
		name := fmt.Sprint("n", i+1)
		p := &process{t: t, name: name, args: []string{"--name", name, "--data-dir", filepath.Join(dir, name), "--log-level", "warn"}}
		if i > 0 {
			p.args = append(p.args, "--join", nodes[0].addr)
		}
		if binary == "" {
			p.args = append(p.args, "--buckets", "quorum")
		}
		p.with(binary, env...)
		p.start("--addr", freeAddr(t))
		p.awaitReady()
		t.Cleanup(func() { p.kill() })
		nodes = append(nodes, p)
	}
	settle(t, nodes...)
	return nodes
}

// warmUp is how long a restarted replica needs until it knows all calls that may be retried. If the others stop
// before that, no replica may remember a call, and its answer is "maybe".
const warmUp = 3 * time.Second

// roll starts some of the nodes anew one by one, as change has them, each when the cluster
// has settled after the one before, and that has warmed up. Every other one is killed.
func roll(t *testing.T, nodes, some []*process, change func(*process)) {
	t.Helper()
	for i, p := range some {
		if i%2 == 0 {
			p.stop()
		} else {
			p.kill()
		}
		change(p)
		p.restart()
		warm := time.After(warmUp)
		settle(t, nodes...)
		<-warm
	}
}

// capabilitiesOf returns the capabilities that the cluster of p knows, by name.
func capabilitiesOf(t *testing.T, p *process) map[string]admin.CapabilityView {
	t.Helper()
	var list []admin.CapabilityView
	if err := p.get("/v1/capabilities", &list); err != nil {
		t.Fatal(err)
	}
	all := map[string]admin.CapabilityView{}
	for _, k := range list {
		all[k.Name] = k
	}
	return all
}

// advisedHolds returns the setting that rollback-check advises for the upgrade of an older cluster. It also compares the
// table of releases with what that cluster supports.
func advisedHolds(t *testing.T, p *process) string {
	t.Helper()
	var advice release.Rollback
	if err := json.Unmarshal([]byte(p.ok("cluster", "rollback-check", "-o", "json")), &advice); err != nil {
		t.Fatal(err)
	}
	older := capabilitiesOf(t, p)
	for _, f := range release.Features {
		ofWorkflows := strings.HasPrefix(f.Name, "workflow-") // this binary has none
		if listed := release.Supported(advice.To, f.Name); listed != older[f.Name].Common && !ofWorkflows {
			t.Errorf("release %d supports %s=%d, and is listed with %d", advice.To, f.Name, older[f.Name].Common, listed)
		}
	}
	return "RINGCORE_HOLD=" + strings.Join(advice.Holds, ",")
}

// As many releases are tried at once as there are cores. Each has three nodes under load, whose clients have real deadlines.
func TestUpgradeFrom(t *testing.T) {
	testenv.Program(t, "ringcore-*", "make compat NAME=upgrade")
	for _, old := range testenv.Programs("ringcore-*") {
		t.Run(filepath.Base(old), func(t *testing.T) {
			t.Parallel()
			upgradeFrom(t, old)
		})
	}
}

// The binary of a release is rolled to the present one, held so that there is a way back,
// then back, and then for good. Then the bucket turns exact, unless it is, and all restart once more,
// under load from clients of both: no error, and no wrong answer.
func upgradeFrom(t *testing.T, old string) {
	t.Run("new clusters", func(t *testing.T) { meetNewClusters(t, old) })
	t.Run("backups", func(t *testing.T) { restoreOlderBackups(t, old) })
	nodes := mixedNodes(t, 3, old)
	older := capabilitiesOf(t, nodes[0])
	hold, exact := advisedHolds(t, nodes[0]), older[metadata.ExactCapability].Common // where there are exact buckets, they are the default
	loads := []*checkLoad{
		startCheck(t, nodes, nil, "--callers", "16", "--rate", "400"),
		startCheck(t, nodes, startAs(old), "--callers", "16", "--rate", "400"),
	}
	rollAll := func(change func(*process)) {
		roll(t, nodes, nodes, func(p *process) {
			for _, other := range nodes { // the load has reached the nodes that were restarted before
				if other != p {
					other.awaitCommands(50)
				}
			}
			change(p)
		})
	}
	rollAll(func(p *process) { p.with("", hold) })
	rollAll(func(p *process) { p.with(old) })
	rollAll(func(p *process) { p.with("") })
	if got := nodes[0].ok("bucket", "set", "bench", "w=default"); !strings.Contains(got, fmt.Sprint("exact=", exact > 0)) {
		t.Errorf("after the upgrade: %s", got)
	}
	uses(t, nodes[0], map[string]int{metadata.ExactCapability: exact})
	until(t, "all members have committed their versions", func() error {
		var list []admin.CapabilityView
		err := nodes[0].get("/v1/capabilities", &list)
		if err == nil && slices.ContainsFunc(list, func(k admin.CapabilityView) bool { return len(k.HeldBackBy) > 0 }) {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})
	nodes[0].ok("bucket", "set", "bench", "exact=true")
	uses(t, nodes[1], map[string]int{metadata.ExactCapability: 1})
	rollAll(func(*process) {})
	for i, l := range loads {
		v := l.verdict()
		logVerdict(t, v)
		if v.Verdict != "ok" || len(v.Errors) > 0 || v.Puts == 0 || v.Gets == 0 {
			t.Errorf("load %d: %s with errors %v", i, v.Verdict, v.Errors)
		}
	}
}

// A new cluster with quorum buckets admits older nodes, and one with exact buckets serves older clients.
func meetNewClusters(t *testing.T, old string) {
	mixed := slices.Concat(mixedNodes(t, 1, old), []*process{startProcess(t, "new", "--buckets", "quorum")})
	mixed[0].ok("cluster", "join", mixed[1].addr, "--commit")
	settle(t, mixed...)
	for _, nodes := range [][]*process{mixed, threeNodes(t)} {
		if out, err := exec.Command(old, "bench", "--check", "--duration", "2s", "--addr", nodes[0].addr).CombinedOutput(); err != nil {
			t.Errorf("the older client with %d nodes: %v\n%s", len(nodes), err, out)
		}
	}
}
