package operate

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// certsIn is the option for a node with the certificates in dir; with none if dir is empty.
func certsIn(dir string) testcluster.Option {
	return func(s *testcluster.Spec) { s.Secure, s.CertsDir = false, dir }
}

func otherAuthority(t *testing.T, c *testcluster.Cluster) string {
	dir := testenv.TempDir(t)
	c.Must(certs.Init(dir))
	return dir
}

// issueNode makes a node's certificate, by default for all machines of a story, and returns its directory.
func issueNode(t *testing.T, c *testcluster.Cluster, authority string, lifetime time.Duration, hosts ...string) string {
	if hosts == nil {
		for i := range 16 {
			hosts = append(hosts, fmt.Sprint("127.1.0.", i+1))
		}
	}
	dir := testenv.TempDir(t)
	c.Must(certs.IssueNode(authority, dir, hosts, lifetime))
	return dir
}

// presenting is a caller that presents the node certificate in dir, unchecked; none if dir is empty.
func presenting(c *testcluster.Cluster, dir string) *dataplane.Trust {
	cfg, err := certs.AnonymousConfig(c.Authority())
	c.Must(err)
	if dir != "" {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "node.crt"), filepath.Join(dir, "node.key"))
		c.Must(err)
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return &dataplane.Trust{Config: func() *tls.Config { return certs.AnyHost(cfg) }}
}

// peersAs reaches n in the name of member id.
func peersAs(t *testing.T, c *testcluster.Cluster, n *node.Node, id ring.NodeID, trust *dataplane.Trust) *dataplane.Peers {
	p := dataplane.NewPeers(dataplane.PeersConfig{
		Identity: dataplane.Identity{ClusterID: state(n).ClusterID, NodeID: id, Trust: trust, Network: c.Network()}, Logger: discard,
		Resolve: func(ring.NodeID) (string, bool) { return n.Info().Addr, true }, Members: func() []ring.NodeID { return nil },
	})
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// awaitKey waits until the metadata at one node has the key that n has in dir.
func awaitKey(t *testing.T, at, n *node.Node, dir string) {
	t.Helper()
	testcluster.Eventually(t, "the key of "+n.Name(), func() error {
		files, err := certs.Load(dir)
		if err == nil && state(at).NodeKey(n.Info().ID) != certs.KeyID(files.Leaf()) {
			err = errors.New("not recorded")
		}
		return err
	})
}

func forceRemove(t *testing.T, at, n *node.Node) {
	t.Helper()
	testcluster.Eventually(t, n.Name()+" is removed", func() error {
		_, err := at.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Commit: true, Stopped: new(true), AcceptLoss: true})
		return err
	})
}

// A member that is removed loses the connections that it has, and can only learn of its removal.
func TestRemovedMemberIsDisconnected(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, id1 := c.Node(0), c.Node(1), c.Node(0).Info().ID
		awaitKey(t, n1, n2, c.CertsDir("n2"))
		c.Stop(n2)
		former := peersAs(t, c, n1, n2.Info().ID, presenting(c, c.CertsDir("n2")))
		raft, err := former.Dial(t.Context(), id1, wire.ConnRaft)
		c.Must(err)
		defer raft.Close()
		forceRemove(t, n1, n2)
		c.Must(raft.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := raft.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("its raft connection stays open")
		}
		for _, op := range []wire.Op{wire.OpQuery, wire.OpCommand, wire.OpEffect, wire.OpPropose, wire.OpCopies, wire.OpRepair} {
			c.AwaitError(wire.NotMember, func() error { // the first connection may be disconnected with the old ones
				_, err := former.Call(t.Context(), id1, wire.Header{Op: op}, nil)
				return err
			})
		}
		for _, kind := range []byte{wire.ConnRaft, wire.ConnStream} {
			_, err := former.Dial(t.Context(), id1, kind)
			c.WantError(err, "was removed")
		}
		n2, err = c.TryRestart(n2)
		c.Must(err)
		c.AwaitStop(n2)
		c.WantError(n2.Err(), "removed from its cluster")
	}, testcluster.Secure)
}

func TestWrongCertificatesAreRefused(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		ca, n1, id1 := c.Authority(), c.Node(0), c.Node(0).Info().ID
		removed := issueNode(t, c, ca, 0)
		n2 := c.Join(certsIn(removed))
		c.Settle()
		awaitKey(t, n1, n1, c.CertsDir("n1"))
		awaitKey(t, n1, n2, removed)
		c.Stop(n2)
		forceRemove(t, n1, n2)
		clients := testenv.TempDir(t)
		c.Must(certs.IssueClient(ca, clients, "admin", "admin", 0))
		for _, ext := range []string{".crt", ".key"} {
			c.Must(os.Rename(filepath.Join(clients, "client"+ext), filepath.Join(clients, "node"+ext)))
		}
		for _, x := range []struct{ dir, atStart, onTheWire string }{
			{issueNode(t, c, otherAuthority(t, c), 0), "another cluster", "unknown certificate authority"},
			{issueNode(t, c, ca, -time.Minute), "has expired", "expired certificate"},
			{clients, "not a node's", "only nodes"},
			{removed, "has been removed", "has been removed"},
			{issueNode(t, c, ca, 0, "db9"), "is for [db9]", "is for [db9]"},
			{"", "needs TLS", "only nodes"},
		} {
			c.WantError(c.TryReady(c.TryOpen(certsIn(x.dir), seed(n1))), x.atStart)

			trust := presenting(c, x.dir) // without the checks that a node makes of itself
			for _, kind := range []byte{wire.ConnRaft, wire.ConnPeer, wire.ConnStream} {
				_, err := peersAs(t, c, n1, id1, trust).Dial(t.Context(), id1, kind)
				c.WantError(err, x.onTheWire)
			}
			for _, id := range []ring.NodeID{"0123456789abcdef", n2.Info().ID} {
				addr := n1.Info().Addr
				body, err := json.Marshal(metadata.JoinRequest{Member: metadata.Member{ID: id, Name: "joiner", Addr: addr}})
				c.Must(err)
				_, err = dataplane.CallStranger(t.Context(), addr, dataplane.Identity{NodeID: id, Addr: addr, Trust: trust, Network: c.Network()}, wire.OpJoin, body)
				c.WantError(err, x.onTheWire)
				for _, secret := range []string{state(n1).ClusterID, string(id1), "n1"} {
					if strings.Contains(fmt.Sprint(err), secret) {
						t.Errorf("the refusal reveals %s: %v", secret, err)
					}
				}
			}
		}
	}, testcluster.Secure)
}

func TestTLSNeverFallsBackToPlainText(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		for addr, request := range map[string]string{n.Info().HTTPAddr: "GET /v1/ring HTTP/1.0\r\n\r\n", n.Info().RESPAddr: "PING\r\n"} {
			conn, err := c.Dial(t.Context(), "tcp", addr)
			c.Must(err)
			_, err = io.WriteString(conn, request)
			got, _ := io.ReadAll(conn) // it may end with a reset
			c.Must(errors.Join(err, testcluster.Mentions(string(got), "needs TLS"), conn.Close()))
		}
		_, err := client.Open(t.Context(), client.Config{Addrs: []string{n.Info().Addr}, Dial: c.Network().Dial, Logger: discard})
		c.WantError(err, "needs TLS")
		c.WantError(n.Join(t.Context(), c.Join(certsIn(""), testcluster.Alone).Info().Addr, false), "does not answer in TLS")

		_, err = c.TryRestart(n, certsIn(""), testcluster.Alone)
		c.WantError(err, "last ran with TLS")
		_, err = c.TryRestart(n, certsIn(testenv.TempDir(t)), func(s *testcluster.Spec) { s.Insecure = true })
		c.WantError(err, "ca.crt")
	}, testcluster.Secure)
}

func surveyRecovery(t *testing.T, c *testcluster.Cluster, n *node.Node, acceptLoss bool) error {
	_, err := node.Recover(t.Context(), node.Env{Network: c.Network()}, c.Dir(n), false, acceptLoss)
	return err
}

func TestJoinTokenWorksOnce(t *testing.T) {
	story(t, 0, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		ca := c.Authority()
		n1 := c.Join(testcluster.Secure)
		c.Must(os.Link(filepath.Join(ca, "ca.key"), filepath.Join(c.CertsDir("n1"), "ca.key")))
		newToken := func(authority string) string {
			token, err := certs.NewToken(authority, time.Hour)
			c.Must(err)
			return token
		}
		using := func(token string) testcluster.Option { return func(s *testcluster.Spec) { s.JoinToken = token } }
		token := newToken(ca)
		n2 := c.Join(using(token), seed(n1))
		for _, x := range []struct {
			token string
			seed  *node.Node
			want  string
		}{{token, n1, "wrong, expired or used"}, {newToken(ca), n2, "has ca.key"}, {newToken(otherAuthority(t, c)), n1, "that made the join token"}} {
			_, err := c.TryOpen(using(x.token), seed(x.seed))
			if c.WantError(err, x.want); strings.Contains(fmt.Sprint(err), x.token) {
				t.Error("the error has the token in it")
			}
		}
		c.Settle()
		c.Stop(n2)
		c.WantError(surveyRecovery(t, c, n2, false), "that is a majority") // so it has asked n1 by TLS

		n2 = c.Restart(n2, func(s *testcluster.Spec) { s.Addr = strings.Replace(s.Addr, ":7400", ":7500", 1) }) // with the same token
		c.PutAt(n2, "k", "v")
		c.Must(n1.Leave(t.Context(), "n2"))
		c.AwaitStop(n2)
		c.WantGet("k", "v")
	})
}

func TestCertificateWarnings(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n, dir := c.Node(0), c.CertsDir("n1")
		warns := func(want string) {
			t.Helper()
			c.AwaitStatus(n, want, func(s *admin.StatusView) bool { return testcluster.Mentions(s.Warnings, want) == nil })
		}
		warns("[]")
		host, _, _ := strings.Cut(n.Info().Addr, ":")
		c.Must(certs.IssueNode(c.Authority(), dir, []string{host}, 10*time.Minute))
		inUse, err := certs.Load(dir)
		c.Must(err)
		warns("n1: node.crt is valid only until")
		c.Must(os.WriteFile(filepath.Join(dir, "node.crt"), nil, 0o600))
		warns("the next start would fail")

		secure, err := client.LoadTLS(c.Authority())
		c.Must(err)
		testcluster.Eventually(t, "a session is resumed", func() error { // a handshake that Close interrupts discards its session
			c.Must(c.Client(client.Config{TLS: secure}).Close())
			got := make(map[string]float64)
			for _, m := range n.Admin().Metrics() {
				got[m.Name+m.Labels["file"]+m.Labels["result"]] = m.Value
			}
			if got["tls_certificate_expiry_timestamp_secondsnode.crt"] != float64(inUse.Leaf().NotAfter.Unix()) ||
				got["tls_reload_failing"] != 1 || got["tls_handshakes_totalresumed"] == 0 {
				return fmt.Errorf("metrics: %v", got)
			}
			return nil
		})
	}, testcluster.Secure)
}

func TestGossipTakesOnlyTheRotatedKey(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, probe := c.Node(0), c.Join(), c.World().NewMachine("probe")
		gossipWith := func(st *metadata.State) error {
			g, err := dataplane.OpenGossip(dataplane.GossipConfig{
				Identity: dataplane.Identity{ClusterID: st.ClusterID, NodeID: "probe", Network: probe.Start()}, Bind: probe.Addr(0), Key: st.GossipKey, Logger: discard,
			})
			c.Must(err)
			defer g.Close()
			_, err = g.Join([]string{n2.Info().GossipAddr})
			return err
		}
		for range 5 {
			before := state(n1)
			wantStatus(t, c, n1, "POST", "/v1/cluster/rotate-gossip-key", "{}", http.StatusOK)
			if gossipWith(before) == nil {
				t.Fatal("the old key still works")
			}
			c.Must(gossipWith(state(n1)))
		}
	})
}

// answerAll is a node that answers every request.
type answerAll struct{}

func (answerAll) Serve(r *dataplane.Request) { r.Reply(wire.OK, 0, nil) }

// A removed member could answer with forged metadata on a connection that the cluster has opened.
func TestRemovedMemberIsNotAskedAnyMore(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, machine := c.Node(0).Parts(), c.World().NewMachine("stays")
		m := n1.Self
		m.ID, m.Name, m.Addr = "0123456789abcdef", "stays", machine.Addr(7400)
		files, err := certs.Load(issueNode(t, c, c.Authority(), 0))
		c.Must(err)
		ln, err := machine.Start().Listen(t.Context(), m.Addr)
		c.Must(err)
		stays := dataplane.NewServer(dataplane.ServerConfig{
			Identity: dataplane.Identity{ClusterID: n1.Meta.State().ClusterID, NodeID: m.ID},
			Requests: answerAll{}, Member: func(ring.NodeID) bool { return true }, Logger: discard,
		})
		var accepting sync.WaitGroup
		t.Cleanup(func() { _ = ln.Close(); accepting.Wait(); _ = stays.Close() })
		accepting.Go(func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				stays.ServeConn(tls.Server(conn, files.Server()))
			}
		})
		ping := func() error {
			_, err := n1.Peers.Call(t.Context(), m.ID, wire.Header{Op: wire.OpPing}, nil)
			return err
		}
		c.Must(n1.Meta.Propose(t.Context(), metadata.Join(m)))
		testcluster.Eventually(t, "an answer", ping)
		c.Must(n1.Meta.Propose(t.Context(), metadata.Make(metadata.Change{Kind: metadata.ChangeForceRemove, Node: m.ID, Stopped: true})))
		time.Sleep(time.Second)
		c.WantError(ping())
	}, testcluster.Secure)
}

func TestClearedJoinCanBeRepeatedWithItsCertificate(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2 := c.Node(0), c.Join(testcluster.Alone)
		c.Must(n2.StageJoin(t.Context(), n1.Info().Addr, false))
		awaitKey(t, n1, n2, c.CertsDir("n2"))
		c.Must(n1.Admin().ClearPlan(t.Context()))
		testcluster.Eventually(t, "the second join", func() error { return n2.Join(t.Context(), n1.Info().Addr, false) })
		c.Settle()
		c.PutAt(n2, "k", "v")
	}, testcluster.Secure)
}

// This runs on real sockets, because the simulated network has no host names.
func TestMovingNeedsACertificateForBothHosts(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs a second loopback address")
	}
	c := testcluster.Start(t, 1, node.Config{Partitions: 8}, testcluster.Secure)
	at := func(host string, certified ...string) testcluster.Option {
		dir := issueNode(t, c, c.Authority(), 0, certified...)
		return func(s *testcluster.Spec) { s.Addr, s.CertsDir = host+":0", dir }
	}
	n2 := c.Join(at("localhost", "LOCALHOST")) // in capitals it stands for no IP address
	c.Settle()
	c.WantError(c.TryReady(c.TryRestart(n2, at("127.0.0.2", "127.0.0.2"))), "not for localhost, where the cluster knows this member")
	n2 = c.Restart(n2, at("127.0.0.2", "127.0.0.2", "localhost"))
	testcluster.Eventually(t, "the new address", func() error {
		m, _ := state(c.Node(0)).MemberByName("n2")
		return testcluster.Mentions(m.Addr, n2.Info().Addr)
	})
}

// A node that has missed a change of the authority must not take the running majority for lost.
func TestRecoverStopsAtUntrustedMembers(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n2 := c.Node(1)
		c.Stop(n2)
		c.Must(os.RemoveAll(c.CertsDir("n2")))
		c.Must(os.Rename(issueNode(t, c, otherAuthority(t, c), 0), c.CertsDir("n2")))
		c.WantError(surveyRecovery(t, c, n2, false), "n1 may be running")
		c.Must(surveyRecovery(t, c, n2, true)) // another cluster's node may have got the address
	}, testcluster.Secure)
}
