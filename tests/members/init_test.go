package members

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var fewPartitions = node.Config{Partitions: 8}

// joinList is the option for a node whose --join names these nodes.
func joinList(seeds ...*node.Node) testcluster.Option {
	var addrs []string
	for _, n := range seeds {
		addrs = append(addrs, n.Info().Addr)
	}
	return func(s *testcluster.Spec) { s.Join = addrs }
}

// restartEmpty wipes the nodes, and then starts them all with one list of seeds.
func restartEmpty(c *testcluster.Cluster, list testcluster.Option, nodes ...*node.Node) (empty []*node.Node) {
	for _, n := range nodes {
		c.Wipe(n)
	}
	for _, n := range nodes {
		n, err := c.TryRestart(n, list)
		c.Must(err)
		empty = append(empty, n)
	}
	return empty
}

// wantWaiting checks that n has no cluster for ten seconds, and that it says why.
func wantWaiting(t *testing.T, c *testcluster.Cluster, n *node.Node, words ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 11*time.Second)
	defer cancel()
	c.WantError(n.Ready(ctx), append(words, "deadline exceeded")...)
}

func askInit(t *testing.T, c *testcluster.Cluster, n *node.Node, status int, words ...string) {
	t.Helper()
	res, body := c.Request(n, "POST", "/v1/cluster/init", "")
	if res.StatusCode != status {
		t.Fatalf("init at %s: %s %s, want %d", n.Name(), res.Status, body, status)
	}
	c.Must(testcluster.Mentions(body, words...))
}

func wantOneCluster(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.Must(c.TryReady(n, nil))
	}
	c.Settle()
	c.Put("shared", "1")
	c.WantGet("shared", "1", c.Nodes()...)
}

// The two nodes outside the list are asked too.
func TestInitAtAllNodesAtOnceCreatesOneCluster(t *testing.T) {
	testcluster.Simulate(t, 5, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		nodes := restartEmpty(c, joinList(c.Nodes()[:3]...), c.Nodes()...)
		wantWaiting(t, c, nodes[1], "no seed has a cluster", "ringcore cluster init --endpoint http://"+nodes[1].Info().HTTPAddr)

		delays := testenv.Rand(t).Perm(len(nodes))
		var created atomic.Int32
		testcluster.ForEach(t, len(nodes), func(i int) error {
			time.Sleep(time.Duration(delays[i]/2) * time.Millisecond)
			res, body := c.Request(nodes[i], "POST", "/v1/cluster/init", "{}")
			if res.StatusCode != http.StatusOK {
				return errors.New(body)
			}
			if strings.Contains(body, `"created":true`) {
				created.Add(1)
			}
			return nil
		})
		if created.Load() != 1 {
			t.Errorf("%d requests have created a cluster", created.Load())
		}
		wantOneCluster(t, c)
		askInit(t, c, c.Restart(nodes[0]), http.StatusOK, `"created":false`)
		c.WantGet("shared", "1")
	})
}

func TestInitCanBeRepeatedAfterAPowerFailure(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		nodes := restartEmpty(c, joinList(c.Nodes()...), c.Nodes()...)
		time.Sleep(5 * time.Second) // the first seed has listened for long enough
		after := testcluster.Between(testenv.Rand(t), 100*time.Microsecond, 3*time.Second)
		testcluster.ForEach(t, 2, func(i int) error {
			if i == 0 {
				c.Request(nodes[1], "POST", "/v1/cluster/init", "")
				return nil
			}
			time.Sleep(after)
			c.Kill(nodes[0])
			return nil
		})
		first, err := c.TryRestart(nodes[0])
		c.Must(err)
		askInit(t, c, first, http.StatusOK)
		wantOneCluster(t, c)
	})
}

func TestInitNeedsAllSeedsWithOneList(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		all := joinList(c.Nodes()...)
		nodes := restartEmpty(c, all, c.Nodes()...)
		c.Kill(nodes[2])
		askInit(t, c, nodes[0], http.StatusConflict, "do not answer", nodes[2].Info().Addr)

		_, err := c.TryRestart(nodes[2], joinList(nodes[1:]...))
		c.Must(err)
		for _, n := range c.Nodes() {
			askInit(t, c, n, http.StatusConflict, "the same list")
		}

		_, err = c.TryRestart(nodes[2], all, func(s *testcluster.Spec) { s.Partitions = 16 })
		c.Must(err)
		askInit(t, c, nodes[1], http.StatusConflict, "n3 has --partitions 16")

		_, err = c.TryRestart(nodes[2], func(s *testcluster.Spec) { s.Partitions = 8 })
		c.Must(err)
		askInit(t, c, nodes[1], http.StatusOK, `"created":true`)
		wantOneCluster(t, c)
	})
}

func TestInitNeedsAnAdministratorsCertificate(t *testing.T) {
	testcluster.Simulate(t, 2, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n := restartEmpty(c, joinList(c.Nodes()...), c.Nodes()...)[1]
		writerDir := filepath.Join(c.Authority(), "writer")
		c.Must(certs.IssueClient(c.Authority(), writerDir, "app", "write", time.Hour))
		writer, err := certs.ClientConfig(writerDir)
		c.Must(err)
		anonymous := c.TLS()
		anonymous.Certificates = nil
		anonymous.GetClientCertificate = nil
		for want, transport := range map[int]*http.Transport{
			http.StatusForbidden:    {DialContext: c.Dial, TLSClientConfig: writer, DisableKeepAlives: true},
			http.StatusUnauthorized: {DialContext: c.Dial, TLSClientConfig: anonymous, DisableKeepAlives: true},
		} {
			res, err := (&http.Client{Transport: transport}).Post("https://"+n.Info().HTTPAddr+"/v1/cluster/init", "", nil)
			c.Must(err)
			res.Body.Close()
			if res.StatusCode != want {
				t.Errorf("%s, want %d", res.Status, want)
			}
		}
		_, readiness := c.Request(n, "GET", "/readyz", "")
		c.Must(testcluster.Mentions(readiness, `"ready":false`, "ringcore cluster init"))

		askInit(t, c, n, http.StatusOK, `"created":true`)
		wantOneCluster(t, c)
	}, testcluster.Secure)
}

func TestNodeThatHasLostItsVolumeCreatesNoCluster(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		nodes := c.Nodes()
		all := joinList(nodes...)
		c.Fill(20, "v")
		c.Stop(nodes[1])
		c.Stop(nodes[2])
		empty := restartEmpty(c, all, nodes[0])[0]
		wantWaiting(t, c, empty, "seeds that do not answer")
		askInit(t, c, empty, http.StatusConflict, "may have one")

		n2 := c.Restart(nodes[1], all)
		askInit(t, c, empty, http.StatusConflict, "there is one already")
		c.Restart(nodes[2], all)
		c.WantError(c.TryReady(empty, nil), "force-remove n1 --stopped --commit")
		c.Stop(empty)
		_, err := n2.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "force-remove", Node: "n1", Stopped: new(true), Commit: true})
		c.Must(err)
		c.Restart(empty)
		c.Settle()
		c.WantFilled(20, "v")
	})
}

func TestInitIsRefusedWhileOtherMembersLookForTheSeeds(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Node(1)
		c.Kill(n1)
		time.Sleep(70 * time.Second) // the others now call at their slowest pace
		empty := restartEmpty(c, joinList(n1), n1)[0]
		askInit(t, c, empty, http.StatusConflict, "a member of cluster")
		wantWaiting(t, c, empty, "add "+n2.Info().Addr+" to --join")
	})
}

// The first node has no --join, and so creates a second cluster when it has lost its volume.
func TestSecondClusterIsNamedOnBothSides(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		warns := func(s *admin.StatusView) bool {
			return slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "keep the data directories of both") })
		}
		c.Fill(20, "v")
		c.Wipe(n1)
		n1 = c.Restart(n1, testcluster.Alone)
		n2 = c.Restart(n2, joinList(n1))
		c.AwaitStatus(n2, "a warning of the foreign seed", warns)
		c.AwaitStatus(n1, "a warning of the callers", warns)
		c.AwaitLevel(n1, admin.Degraded)
		c.WantFilled(20, "v", n2, n3)

		joiner, err := c.TryOpen(joinList(n1, n2))
		c.Must(err)
		wantWaiting(t, c, joiner, "different clusters")

		c.WantError(c.TryReady(c.TryRestart(n1, joinList(n1, n2, n3))), "Keep the directory")
		c.Must(c.TryReady(joiner, nil))
		c.AwaitStatus(n2, "no warning", func(s *admin.StatusView) bool { return !warns(s) })
	})
}

func TestSecondClusterThatStartsBeforeItsSeedsStaysUnready(t *testing.T) {
	testcluster.Simulate(t, 3, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		all := joinList(n1, n2, n3)
		c.Stop(n2)
		c.Stop(n3)
		c.Wipe(n1)
		n1 = c.Restart(c.Restart(n1, testcluster.Alone), all)
		n2 = c.Restart(n2, all)
		c.Restart(n3, all)
		testcluster.Within(t, 5*time.Second, "n1 is unready", func() error { return testcluster.Mentions(readiness(n1), "another cluster") })

		testcluster.Eventually(t, "the former n1 is removed", func() error {
			_, err := n2.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "force-remove", Node: "n1", Stopped: new(true), Commit: true})
			return err
		})
		time.Sleep(30 * time.Second)
		c.WantError(readiness(n1), "another cluster")
		c.Must(readiness(n2))
		_, metrics := c.Request(n2, "GET", "/metrics", "")
		c.Must(testcluster.Mentions(metrics, "ringcore_foreign_cluster 1"))
	})
}

func TestSeedOutwaitsAnotherSeedsWrongCertificate(t *testing.T) {
	testcluster.Simulate(t, 2, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		nodes := restartEmpty(c, joinList(c.Nodes()...), c.Nodes()...)
		other := testenv.TempDir(t)
		host, _, _ := strings.Cut(nodes[1].Info().Addr, ":")
		c.Must(certs.Init(other))
		c.Must(certs.IssueNode(other, other, []string{host}, time.Hour))
		_, err := c.TryRestart(nodes[1], func(s *testcluster.Spec) { s.CertsDir = other })
		c.Must(err)
		wantWaiting(t, c, nodes[0], "certificate")
	}, testcluster.Secure)
}

// A command without --endpoint would reach nothing, or another node.
func TestAdviceOfANodeWithoutHTTP(t *testing.T) {
	testcluster.Simulate(t, 1, fewPartitions, func(t *testing.T, c *testcluster.Cluster) {
		n := restartEmpty(c, joinList(c.Nodes()...), c.Nodes()...)[0]
		list := joinList(n)
		addr := n.Info().HTTPAddr
		n, err := c.TryRestart(n, list, func(s *testcluster.Spec) { s.HTTPAddr = "off" })
		c.Must(err)
		wantWaiting(t, c, n, "restart this node with an HTTP port", "Node.InitCluster")

		n, err = c.TryRestart(n, list, func(s *testcluster.Spec) { s.HTTPAddr = addr })
		c.Must(err)
		wantWaiting(t, c, n, "ringcore cluster init --endpoint http://"+addr)
		askInit(t, c, n, http.StatusOK, `"created":true`)
	})
}
