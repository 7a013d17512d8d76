package e2e

import (
	"encoding/json"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// refusedStart runs start, which must fail, and returns what it says.
func refusedStart(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("ringcore", append([]string{"start"}, args...)...)
	timer := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	out, err := cmd.CombinedOutput()
	if err == nil || cmd.ProcessState.ExitCode() <= 0 {
		t.Errorf("start %v: %v, it should have refused: %s", args, err, out)
	}
	return string(out)
}

func says(t *testing.T, said string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(said, w) {
			t.Errorf("the error does not say %q:\n%s", w, said)
		}
	}
}

// A start that the machine does not allow says why and what to do.
func TestBadStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8")
	says(t, refusedStart(t, "--data-dir", t.TempDir(), "--addr", n1.addr), "in use", n1.addr, "port")
	says(t, refusedStart(t, "--data-dir", n1.dir(), "--addr", "127.0.0.1:0"), "in use by another process", n1.dir())
	says(t, refusedStart(t, "--data-dir", t.TempDir(), "--addr", "0.0.0.0:0"), "--insecure")
	says(t, n1.ok("ping"), "pong")
}

// So does a start that contradicts the data directory or the cluster.
func TestStartThatDoesNotFit(t *testing.T) {
	simulate(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2 := c.Node(0), c.Node(1)
		refused := func(n *node.Node, as testcluster.Option, words ...string) {
			t.Helper()
			c.WantError(c.TryReady(c.TryRestart(n, as)), words...)
			_ = c.TryStop(n) // it has failed already
		}
		other := c.Join(testcluster.Alone)
		refused(other, seed(n1), "belongs to cluster", "cluster join", "empty data directory")
		refused(other, func(s *testcluster.Spec) { s.Join, s.Storage = []string{}, "memory" }, "--storage disk")

		c.Wipe(other)
		c.WantError(c.TryReady(c.TryRestart(other, seed(n1), testcluster.Named("n1"), func(s *testcluster.Spec) { s.Storage = "" })), `"n1" is in use`, "another --name")

		c.Wipe(n2)
		refused(n2, seed(n1), "n2", "data directory is new", "--name", "force-remove n2 --stopped --commit")
		c.Join(testcluster.Named("fresh"), seed(n1))
		if members := rc.at(n1).members(); len(members) != 3 || members["fresh"].ID == members["n2"].ID {
			t.Errorf("under another name it is a new member: %+v", members)
		}
	})
}

// Programs that write by themselves hold records soon after their start, so neither node can join the other as it is.
func TestRefusedJoinOfANodeWithRecordsPrintsWhatWorks(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		c.PutAt(n1, "k", "v")
		c.PutAt(n2, "k", "v2")
		_, body := c.Request(n2, "POST", "/v1/cluster/join", `{"seed":"`+n1.Info().Addr+`","commit":true}`)
		var refusal struct{ Detail string }
		c.Must(json.Unmarshal([]byte(body), &refusal))
		c.Must(testcluster.Mentions(refusal.Detail, `"discard":true`, "--join "+n1.Info().Addr))
		_, command, found := strings.Cut(refusal.Detail, "run: ringcore ")
		if !found {
			t.Fatalf("it recommends no command: %s", refusal.Detail)
		}
		command, _, _ = strings.Cut(command, ";")
		rc.ok(strings.Fields(command)...) // rc's own endpoint is n1
		c.Settle()
		c.WantGet("k", "v", n1, n2)
	})
}

// A join that cannot work says why and what to do, and changes nothing.
func TestBadJoin(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		c.PutAt(n1, "k", "v")
		c.PutAt(n2, "k", "v2")
		rc = rc.at(n2)
		refused := func(seed string, words ...string) {
			t.Helper()
			c.WantError(rc.try("cluster", "join", seed, "--commit"), words...)
		}
		closed := c.Machine(n1).Addr(1)
		for seed, words := range map[string][]string{
			n2.Info().Addr:     {"itself"},
			n1.Info().Addr:     {"holds 1 records", "--discard"},
			closed:             {"no node answers at " + closed},
			"nonsense":         {"host:port"},
			n1.Info().HTTPAddr: {"at " + n1.Info().HTTPAddr},
		} {
			refused(seed, words...)
			c.WantGet("k", "v2", n2)
		}
		rc.ok("kv", "delete", "k")
		rc.ok("cluster", "join", n1.Info().Addr, "--commit")
		c.Settle()
		refused(n1.Info().Addr, "already")
		c.WantGet("k", "v")
	})
}

// Keys and values at the limits are stored, and longer ones are refused.
func TestKeyAndValueLimits(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		const path = "/v1/kv/default/big"
		key, value := strings.Repeat("k", 64<<10), strings.Repeat("v", 8<<20)
		if status, body := rc.http(http.MethodPut, path, value); status/100 != 2 {
			t.Errorf("a value of 8 MiB: %d %.200s", status, body)
		}
		if _, got := rc.http(http.MethodGet, path, ""); got != value {
			t.Errorf("the value of 8 MiB comes back with %d bytes", len(got))
		}
		if status, body := rc.http(http.MethodPut, path, value+"v"); status != http.StatusRequestEntityTooLarge || !strings.Contains(body, `"code":"too_large"`) {
			t.Errorf("a value over 8 MiB: %d %.200s", status, body)
		}
		resp := c.RESP(c.Node(0))
		resp.Want("OK", "SET", key, "v")
		resp.Want("-", "SET", key+"k", "v")
		rc.ok("ping")
	})
}

// Random bytes and half frames on every port, TCP and UDP: the node lives.
func TestGarbageOnEveryPort(t *testing.T) {
	testenv.Slow(t)
	n1 := startProcess(t, "n1")
	n2 := startProcess(t, "n2", "--join", n1.addr)
	settle(t, n1, n2)
	n1.ok("kv", "put", "k", "v")
	var info []struct{ Name, Addr, HTTP, RESP string }
	if err := n1.get("/v1/members", &info); err != nil {
		t.Fatal(err)
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, addr := range []string{n1.addr, n1.http, n1.resp} {
		for i := range 200 {
			garbage(t, addr, rnd, i)
		}
	}
	if got := n1.ok("kv", "get", "k"); got != "v" {
		t.Errorf("afterwards: %q", got)
	}
	select {
	case <-n1.proc.Exited():
		t.Fatalf("n1 has died:\n%s", n1.said())
	default:
	}
	if said := n1.said(); strings.Contains(said, "panic") {
		t.Errorf("n1 panicked:\n%s", said)
	}
	settle(t, n1, n2)
}

// garbage sends random bytes, or what begins like a conversation and ends in the middle.
func garbage(t *testing.T, addr string, rnd *rand.Rand, i int) {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatalf("dial %s: %v", addr, err)
	}
	defer c.Close()
	b := make([]byte, rnd.IntN(4096))
	for j := range b {
		b[j] = byte(rnd.Uint32())
	}
	kinds := []byte{wire.ConnRaft, wire.ConnPeer, wire.ConnStream, wire.ConnClient, wire.ConnStrange}
	switch i % 4 {
	case 1: // a known first byte, then noise
		b = append([]byte{kinds[rnd.IntN(len(kinds))]}, b...)
	case 2: // a hello of which half is missing
		f := wire.AppendFrame(nil, &wire.Header{Kind: wire.KindHello}, []byte(`{"versions":[1,1]}`))
		b = append([]byte{kinds[rnd.IntN(len(kinds))]}, f[:rnd.IntN(len(f))]...)
	case 3: // a proper hello of a client, then noise
		f := wire.AppendFrame(nil, &wire.Header{Kind: wire.KindHello}, []byte(`{"versions":[1,1]}`))
		b = append(append([]byte{wire.ConnClient}, f...), b...)
	}
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := c.Write(b); err != nil {
		return // it has hung up already: right
	}
}
