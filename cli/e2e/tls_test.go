package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
)

func TestSecurityPage(t *testing.T) {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		t.Skip(err)
	}
	runPage(t, "docs/operate/security.md", asWritten)
}

// certsRun runs a verb of ringcore certs with the authority in dir.
func certsRun(t *testing.T, dir string, args ...string) {
	t.Helper()
	var out bytes.Buffer
	if code := runWith(t.Context(), slices.Concat([]string{"certs", "--certs-dir", dir}, args), base.Streams{Out: &out, Err: &out}, os.Getenv); code != 0 {
		t.Fatalf("certs %v: exit %d: %s", args, code, &out)
	}
}

// startThree starts a cluster, with TLS unless certsDir is empty.
func startThree(t *testing.T, certsDir string, args ...string) []*process {
	args = append(args, "--certs-dir", certsDir)
	nodes := []*process{startProcess(t, "n1", args...)}
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, startProcess(t, name, append(args, "--join", nodes[0].addr)...))
	}
	awaitHealthy(t, certsDir, nodes)
	return nodes
}

// awaitHealthy waits until each node says that all is well and nothing moves.
func awaitHealthy(t *testing.T, certsDir string, nodes []*process) {
	t.Helper()
	for _, p := range nodes {
		until(t, p.name+" healthy", func() error {
			var out bytes.Buffer
			runWith(t.Context(), []string{"cluster", "status", "-o", "json", "--endpoint", p.http, "--certs-dir", certsDir}, base.Streams{Out: &out, Err: &out}, os.Getenv)
			var s admin.StatusView
			_ = json.Unmarshal(out.Bytes(), &s)
			unfinished := func(m admin.MemberView) bool { return m.Slots != s.Partitions || !m.Voter }
			if !s.Healthy || len(s.Members) != len(nodes) || slices.ContainsFunc(s.Members, unfinished) || s.Moving.Active+s.Moving.Waiting+len(s.Slots) > 0 {
				return errors.New(out.String())
			}
			return nil
		})
	}
}

// The procedures of docs/operate/security.md, one after the other on one cluster under load.
func TestSecuringARunningCluster(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, plain operator) {
		ca, rc := t.TempDir(), plain
		rc.vars = map[string]string{"RINGCORE_CERTS_DIR": ca}
		certsRun(t, ca, "init")
		issue := func(n *node.Node) {
			host, _, _ := net.SplitHostPort(n.Info().Addr)
			certsRun(t, ca, "node", host, "--out", filepath.Join(ca, n.Name()))
		}
		copyBundle := func(name string) {
			c.Must(os.WriteFile(filepath.Join(ca, name, "ca.crt"), mustRead(t, ca, "ca.crt"), 0o600))
		}
		restart := func(n *node.Node, insecure bool) {
			c.Restart(n, func(s *testcluster.Spec) { s.CertsDir, s.Insecure = filepath.Join(ca, n.Name()), insecure })
			c.Settle()
			c.AwaitHealthy()
		}
		reloadEach := func(change func(*node.Node)) {
			for _, n := range c.Nodes() {
				reloads := strings.Count(rc.ok("node", "log", n.Name(), "--limit", "1000"), "certificates reloaded")
				change(n)
				time.Sleep(time.Second) // saves polls, each with a TLS handshake
				rc.awaitOutput(fmt.Sprintf("(?s)(certificates reloaded.*){%d}", reloads+1), "node", "log", n.Name(), "--limit", "1000")
			}
		}

		plain.underLoad(func() {
			for _, n := range c.Nodes() {
				issue(n)
				restart(n, true)
			}
		})
		rc.underLoad(func() {
			for _, n := range c.Nodes() {
				restart(n, false)
			}
			c.WantError(plain.try("ping"), "needs TLS")
			rotateGossipKey(t, c, rc)
		})

		old := filepath.Join(ca, "old")
		certsRun(t, ca, "client", "old", "--role", "read", "--out", old)
		certsRun(t, ca, "rotate")
		copyBundle("old")
		rc.underLoad(func() {
			reloadEach(func(n *node.Node) { copyBundle(n.Name()) })
			reloadEach(issue)
		})
		certsRun(t, ca, "client", "admin", "--role", "admin", "--out", ca)
		rc.underLoad(func() {
			certsRun(t, ca, "retire")
			reloadEach(func(n *node.Node) { copyBundle(n.Name()) })
			restart(c.Node(0), false) // new connections in both directions
		})
		secure, err := client.LoadTLS(old)
		c.Must(err)
		cfg := client.Config{Addrs: []string{c.Node(1).Info().Addr}, TLS: secure, Dial: c.Network().Dial}
		if _, err := client.Open(t.Context(), cfg); !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("a client of the old authority: %v", err)
		}
		certsRun(t, ca, "client", "old", "--role", "read", "--out", old)
		c.Client(cfg) // the same configuration reads the renewed files
	})
}

// rotateGossipKey changes the key while a node is down, which then catches up.
func rotateGossipKey(t *testing.T, c *testcluster.Cluster, rc operator) {
	n := c.Node(2)
	oldKey := n.Parts().Meta.State().GossipKey
	c.Stop(n)
	rc.ok("cluster", "rotate-gossip-key")
	c.Restart(n)
	c.AwaitHealthy()
	dirs, err := filepath.Glob(filepath.Join(c.Dir(n), "clusters", "*"))
	c.Must(err)
	testcluster.Eventually(t, "only the new gossip key is saved", func() error {
		st, err := metadata.Load(dirs[0])
		if err == nil && (bytes.Equal(st.GossipKey, oldKey) || st.Keys.SpareGossip != nil) {
			err = errors.New("the old one is there")
		}
		return err
	})
}

// TestTLSBench is make bench NAME=tls: two clusters alternate, so that both meet the same machine.
func TestTLSBench(t *testing.T) {
	testenv.Bench(t, "tls")
	length := testenv.Length(t, time.Second).String()
	ca := t.TempDir()
	certsRun(t, ca, "init")
	certsRun(t, ca, "node", "127.0.0.1")
	clusters := map[string][]*process{"": startThree(t, ""), ca: startThree(t, ca)}
	cpu := func(certsDir, op, callers string) float64 {
		n := clusters[certsDir]
		out := n[0].ok("bench", "--json", "--certs-dir", certsDir, "--addr", n[0].addr, "--op", op, "--callers", callers, "--duration", length,
			"--keys", "10000", "--value-size", "100", "--pids", fmt.Sprintf("%d,%d,%d", n[0].proc.PID(), n[1].proc.PID(), n[2].proc.PID()))
		var r struct{ Runs []bench.Run }
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Runs[0].Errors > 0 || r.Runs[0].ServerCPU == 0 {
			t.Fatalf("%s: %v", out, err)
		}
		return r.Runs[0].ServerCPU + r.Runs[0].ClientCPU
	}
	fmt.Println("CPU per operation of three nodes and the client, TLS to plain text\nop  callers median  each pair of trials")
	for _, op := range []string{"put", "get"} {
		for _, callers := range []string{"1", "64"} {
			t.Run(op+callers, func(t *testing.T) {
				ratios := make([]float64, 15)
				for i := range ratios {
					order := []string{"", ca, ""}[i%2:]
					cost := map[string]float64{order[0]: cpu(order[0], op, callers), order[1]: cpu(order[1], op, callers)}
					ratios[i] = cost[ca] / cost[""]
				}
				slices.Sort(ratios)
				median := ratios[len(ratios)/2]
				fmt.Printf("%s %7s %6.2f  %.2f\n", op, callers, median, ratios)
				if median > 1.3 {
					t.Errorf("%s with %s callers: TLS takes more than 1.3 times the CPU", op, callers)
				}
			})
		}
	}
}
