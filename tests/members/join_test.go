package members

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// editIdentity changes node.json of a stopped node.
func editIdentity(c *testcluster.Cluster, n *node.Node, field string, value any) {
	path := filepath.Join(c.Dir(n), "node.json")
	b, err := os.ReadFile(path)
	var id map[string]any
	c.Must(errors.Join(err, json.Unmarshal(b, &id)))
	id[field] = value
	delete(id, "crc32c")
	b, err = json.Marshal(id)
	c.Must(errors.Join(err, os.WriteFile(path, b, 0o600)))
}

// crashInJoin leaves n as if it had died right after it was told to join the cluster of seed.
func crashInJoin(c *testcluster.Cluster, n, seed *node.Node, staged bool) {
	c.Stop(n)
	editIdentity(c, n, "join", map[string]any{"seeds": []string{seed.Info().Addr}, "staged": staged})
}

// A node dies before it hears that its join is staged, and the plan is committed while it is away.
func TestStagedJoinerMissesTheCommit(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		former, member := state(n2).ClusterID, n2.Parts().Self
		crashInJoin(c, n2, n1, true)
		meta := n1.Parts().Meta
		_, err := meta.Admit(t.Context(), metadata.JoinRequest{Member: member, Staged: true})
		c.Must(err)
		c.Must(meta.Propose(t.Context(), metadata.CommitPlan(meta.State().PlanHash())))
		n2 = c.Restart(n2)
		c.Settle()
		if state(n2).ClusterID != state(n1).ClusterID || ring.Shares(meta.Ring())[member.ID].Owned == 0 {
			t.Errorf("n2 owns nothing in n1's cluster: %+v", state(n2))
		}
		await(t, "n2 has deleted its former cluster", func() bool {
			_, err := os.Stat(clusterDir(c, n2, former))
			return errors.Is(err, os.ErrNotExist)
		})
	})
}

// A node that crashed on its way from its own cluster to another does not answer the call back.
func TestJoinOverTLSResumesAfterACrash(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		crashInJoin(c, n2, n1, false)
		if state(c.Restart(n2)).ClusterID != state(n1).ClusterID {
			t.Error("n2 has given the join up")
		}
	}, testcluster.Secure)
}

// A node is told to join while another joins it. Either may be refused or wait, but none is left in a cluster
// that has lost its only voter.
func TestJoinsInAChain(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 0, node.Config{Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		for delay := time.Duration(0); delay < 3*time.Millisecond; delay += 200 * time.Microsecond {
			n1, n2, n3 := c.Join(testcluster.Alone), c.Join(testcluster.Alone), c.Join(testcluster.Alone)
			var third sync.WaitGroup
			third.Go(func() { c.Logf("the third joins: %v", n3.Join(t.Context(), n2.Info().Addr, false)) })
			time.Sleep(delay)
			c.Logf("the second joins: %v", n2.Join(t.Context(), n1.Info().Addr, false))
			third.Wait()
			for _, n := range []*node.Node{n2, n3} {
				testcluster.Eventually(t, n.Name()+" is in a cluster that has a leader", func() error {
					_, err := n.Admin().SetBucket(t.Context(), n.Name(), wire.BucketChange{Siblings: new(true)})
					return errors.Join(err, c.TryReady(n, nil))
				})
			}
			for _, n := range []*node.Node{n3, n2, n1} {
				c.Stop(n)
			}
		}
	}, testcluster.Alone)
}

// A node that is alone leads sooner than raft's shortest wait for a leader.
func TestALoneNodeLeadsAtOnce(t *testing.T) {
	story(t, 0, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n, err := c.TryOpen()
		c.Must(err)
		testcluster.Within(t, 900*time.Millisecond, "n1 leads", func() error {
			members, err := n.Admin().Members(t.Context())
			if err == nil && !members[0].Leader {
				err = errors.New("it does not")
			}
			return err
		})
	})
}

// elsewhere is the option for a node that gets new ports, and no seeds.
func elsewhere(s *testcluster.Spec) {
	s.Addr, s.Join = strings.Replace(s.Addr, ":7400", ":7500", 1), []string{}
}

// In a cluster of two the other node cannot learn the new address from raft, in which only n1 votes.
func TestRestartedElsewhere(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		c.Restart(n1, elsewhere)
		testcluster.Eventually(t, "n2 reaches n1", func() error {
			return n2.KV().Put(t.Context(), testcluster.Bucket, []byte("key"), []byte("value"), kv.Options{})
		})
		c.WantGet("key", "value")
	})
}

// A node that has found nobody since it was started says so, and what to do.
func TestLostNodeSaysSo(t *testing.T) {
	story(t, 2, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		if why := n2.Parts().Isolated(); why != "" {
			t.Errorf("n2 has n1: %s", why)
		}
		c.Stop(n1)
		c.Must(testcluster.Mentions(c.Restart(n2, elsewhere).Parts().Isolated(), "--join ADDR"))
	})
}

func TestDirectoryOfNewerVersion(t *testing.T) {
	story(t, 1, node.Config{}, func(_ *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		c.Stop(n)
		editIdentity(c, n, "format", 2)
		_, err := c.TryRestart(n)
		c.WantError(err, "start the newer version again")
	})
}

// answerFunc answers the requests of strangers.
type answerFunc func(r *dataplane.Request)

func (f answerFunc) Serve(r *dataplane.Request) { f(r) }

// fakeSeed listens as a node would, and returns its address.
func fakeSeed(t *testing.T, c *testcluster.Cluster, answer answerFunc) string {
	m := c.World().NewMachine("seed")
	ln, err := m.Start().Listen(t.Context(), m.Addr(7400))
	c.Must(err)
	s := dataplane.NewServer(dataplane.ServerConfig{
		Identity: dataplane.Identity{NodeID: "seed", Addr: m.Addr(7400)}, Strangers: answer, Logger: slog.New(slog.DiscardHandler),
	})
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			s.ServeConn(conn)
		}
	})
	t.Cleanup(func() { _ = ln.Close(); accepting.Wait(); _ = s.Close() })
	return m.Addr(7400)
}

// A cluster whose id is a path is not joined, and nothing outside the data directory is touched.
func TestClusterIDIsNoPath(t *testing.T) {
	root := testenv.MemoryDir(t)
	story(t, 0, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		const id = "../../precious"
		precious := filepath.Join(root, "precious")
		c.Must(errors.Join(os.Mkdir(precious, 0o700), os.WriteFile(filepath.Join(precious, "file"), []byte("mine"), 0o600)))
		addr := fakeSeed(t, c, func(r *dataplane.Request) {
			var req metadata.JoinRequest
			_ = json.Unmarshal(r.Body, &req)
			st := metadata.Birth(req.Member, 8, 1)
			st.ClusterID = id
			encoded, _ := json.Marshal(st)
			body, _ := json.Marshal(metadata.JoinReply{ClusterID: id, State: encoded})
			if r.Op == wire.OpIntroduce {
				body, _ = json.Marshal(wire.Introduction{ClusterID: id, NodeID: "seed", Name: "seed"})
			}
			r.Reply(wire.OK, 0, body)
		})
		c.WantError(c.TryReady(c.TryOpen(func(s *testcluster.Spec) { s.Dir, s.Join = filepath.Join(root, "n1"), []string{addr} })), "no cluster that can be joined")
		n2 := c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Dir = filepath.Join(root, "n2") })
		c.WantError(n2.Join(t.Context(), addr, true))
		c.PutAt(n2, "key", "value")
		if files, err := os.ReadDir(precious); err != nil || len(files) != 1 {
			t.Errorf("the folder beside the data directories has %v: %v", files, err)
		}
	})
}

// A node that asks to join must have a valid name, id and zone, and answer at its address.
func TestJoinersAreChecked(t *testing.T) {
	story(t, 1, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		for what, x := range map[string]struct {
			change func(*metadata.Member)
			code   wire.Code
		}{
			"escape codes":     {func(m *metadata.Member) { m.Name = "\x1b[2Jn2" }, wire.BadRequest},
			"a path":           {func(m *metadata.Member) { m.Name = "../n2" }, wire.BadRequest},
			"a long name":      {func(m *metadata.Member) { m.Name = strings.Repeat("n", 300<<10) }, wire.BadRequest},
			"an id as a path":  {func(m *metadata.Member) { m.ID = "../../n2" }, wire.BadRequest},
			"a zone of codes":  {func(m *metadata.Member) { m.Zone = "\x1b[2J" }, wire.BadRequest},
			"two ports":        {func(m *metadata.Member) { m.Addr = "[" + m.Addr + "]:7400" }, wire.BadRequest},
			"nobody there":     {func(m *metadata.Member) { m.Addr = c.Machine(n2).Addr(1) }, wire.Conflict},
			"another there":    {func(m *metadata.Member) { m.Addr = n1.Info().Addr }, wire.Refused},
			"HTTP there":       {func(m *metadata.Member) { m.Addr = m.HTTPAddr }, wire.Refused},
			"a later start":    {func(m *metadata.Member) { m.Incarnation = 1 << 60 }, wire.Conflict},
			"an id that is n1": {func(m *metadata.Member) { m.ID = n1.Info().ID }, wire.Refused},
		} {
			m := n2.Parts().Self
			x.change(&m)
			body, err := json.Marshal(metadata.JoinRequest{Member: m})
			c.Must(err)
			_, err = dataplane.CallStranger(t.Context(), n1.Info().Addr, dataplane.Identity{NodeID: m.ID, Addr: m.Addr, Network: c.Network()}, wire.OpJoin, body)
			if !errors.Is(err, &wire.Error{Code: x.code}) || len(err.Error()) > 1000 || strings.ContainsRune(err.Error(), '\x1b') {
				t.Errorf("%s: %.1000v, want %v", what, err, x.code)
			}
		}
		if members := state(n1).Members; len(members) != 1 {
			t.Errorf("members: %+v", members)
		}

		empty, _, _ := strings.Cut(c.World().NewMachine("empty").Addr(0), ":")
		n3, err := c.TryOpen(seed(n1), func(s *testcluster.Spec) { s.Advertise = empty })
		c.Must(err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		c.WantError(n3.Ready(ctx), "--advertise")
	})
}
