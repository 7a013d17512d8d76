package sites

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

// Behind a load balancer, the next request of a command may reach a node that has not heard of the last one's effect.

// isolateLast disconnects the last node, so that it keeps the role that the cluster has now.
func (s *site) isolateLast() *node.Node {
	n := s.Node(len(s.Nodes()) - 1)
	s.Isolate(n)
	s.AwaitStatus(s.Node(0), "the isolation is noticed", func(s *admin.StatusView) bool { return !s.Healthy })
	return n
}

// delayNewsTo lets a node hear of each change a little late.
func (s *site) delayNewsTo(late *node.Node) {
	for _, n := range s.Others(late) {
		s.SetLink(n, late, sim.Link{Delay: 100 * time.Millisecond})
	}
}

// straying returns cmd, which sends one request for path to each node that it takes from stray.
func straying(cmd command, path string, stray <-chan *node.Node) command {
	return func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
		balanced := *client
		balanced.Send = func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
			if r.Path == path && len(stray) > 0 {
				return s.BackupClientOf(<-stray).Send(ctx, r, read)
			}
			return client.Send(ctx, r, read)
		}
		return cmd(ctx, s, &balanced, folder)
	}
}

// demoteUnnoticed makes the cluster a standby, and returns a node for which it is still a primary.
func (s *site) demoteUnnoticed() (stale *node.Node) {
	defer s.start(backUp, nil).stop()
	s.awaitArchived()
	stale = s.isolateLast()
	testcluster.Eventually(s.t, "the cluster is demoted", func() error {
		_, err := s.BackupClientOf(s.Node(0)).Demote(s.t.Context())
		return err
	})
	return stale
}

func TestPromotionDespiteAStaleRole(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		stale := a.demoteUnnoticed()
		_, err := a.BackupClientOf(stale).AskPromotion(t.Context(), admin.PromoteRequest{})
		if !errors.Is(err, ringcore.ErrUnavailable) {
			t.Errorf("a promotion at the isolated node: %v, want unavailable", err)
		}

		stray := make(chan *node.Node, 1)
		stray <- stale
		a.Must(a.run(straying(promote(admin.PromoteRequest{}), "/v1/standby", stray)))
		if role := a.view().Role; role != admin.IsPrimary {
			t.Errorf("the promoted cluster is %s", role)
		}
	})
}

func TestImporterOutlastsAStaleRole(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		stale := a.demoteUnnoticed()
		stray := make(chan *node.Node, 2)
		importer := a.start(straying(follow, "/v1/standby", stray), nil)
		time.Sleep(2 * time.Second)
		stray <- stale // ends its wait for a segment
		stray <- stale // and says that the cluster was promoted
		wantRunning(t, importer, stray)
	})
}

func TestArchiverOutlastsAStaleRole(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		stale := a.demoteUnnoticed()
		b := a.another(1, node.Config{})
		b.start(follow, nil)
		testcluster.Eventually(t, "the other site is promoted", func() error { return b.run(promote(admin.PromoteRequest{})) })

		stray := make(chan *node.Node, 1)
		stray <- stale
		wantRunning(t, a.start(straying(backUp, "/v1/rounds", stray), nil), stray)
	})
}

// wantRunning checks that p goes on after its stray requests.
func wantRunning(t *testing.T, p *process, stray <-chan *node.Node) {
	t.Helper()
	select {
	case <-p.done:
		t.Fatalf("the command has ended: %v", p.err)
	case <-time.After(15 * time.Second):
	}
	if len(stray) > 0 {
		t.Error("the command has not asked the isolated node")
	}
}

func TestRestoreDoesNotSeemToEndAtAStaleNode(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		stale := a.isolateLast()
		a.Must(a.BackupClient().BeginRestore(t.Context(), "monday", nil))
		if err := a.BackupClientOf(stale).EndRestore(t.Context(), "monday"); !errors.Is(err, ringcore.ErrUnavailable) {
			t.Errorf("the end of a restore at the isolated node: %v, want unavailable", err)
		}
	})
}

func TestRestoreGoesOnPastAStaleNode(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, a *site) {
		a.Put("k", "v")
		a.start(backUp, nil)
		plan := a.awaitArchived()

		b := a.another(3, node.Config{})
		stale := b.Node(2)
		b.delayNewsTo(stale)
		stray := make(chan *node.Node, 100)
		for range cap(stray) {
			stray <- stale
		}
		b.Must(b.run(straying(restorePlan(plan), "/v1/standby/import/records", stray)))
		b.WantGet("k", "v")
	})
}

func TestStaleNodeRestoresNoRevokedUser(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		hash := sha256.Sum256([]byte("token"))
		user := admin.UserToRestore{Name: "revoked", Role: "read", TokenHash: hash[:], Issued: time.Now()}
		stale := a.Node(2)
		a.delayNewsTo(stale)
		meta := a.Node(0).Parts().Meta
		a.Must(meta.Propose(t.Context(), metadata.AddUser(user.Name, auth.Grant{Role: auth.Read}, user.TokenHash, user.Issued)))
		a.Must(meta.Propose(t.Context(), metadata.RemoveUser(user.Name, time.Now())))

		backedUp, err := json.Marshal([]admin.UserToRestore{user})
		a.Must(err)
		a.Must(a.BackupClientOf(stale).RestoreUsers(t.Context(), backedUp, a.Logf))
		if now := meta.State().Users[user.Name]; now.Exists() {
			t.Error("the restore has brought back a revoked token")
		}
	})
}

func TestStaleNodeBeginsNoSecondArchive(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, a *site) {
		stale := a.Node(2)
		a.delayNewsTo(stale)
		a.Must(a.Node(0).Parts().Meta.Propose(t.Context(), metadata.BeginArchive(metadata.Archive{ID: "first", Stored: time.Now()})))
		_, err := a.BackupClientOf(stale).Source().Round(t.Context(), "second", nil, io.Discard)
		if !errors.Is(err, ringcore.ErrConflict) {
			t.Errorf("the first round of a second archive: %v, want a conflict", err)
		}
	})
}

func TestStaleNodeRemovesNoLastCopy(t *testing.T) {
	simulate(t, 6, node.Config{Partitions: 32, Replicas: 2}, func(t *testing.T, a *site) {
		st := a.Node(0).Parts().Meta.State()
		var voters []*node.Node
		for _, m := range st.Members {
			if m.Voter {
				voters = append(voters, a.Named(m.Name))
			}
		}
		lost := a.replicasWithoutVoter(st)
		a.Kill(lost[0])
		a.Kill(lost[1])
		time.Sleep(15 * time.Second) // until all have noticed
		remove := func(n *node.Node) admin.ChangeRequest {
			return admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Stopped: new(true), Commit: true}
		}
		stale := voters[1]
		a.Isolate(stale)
		_, err := voters[0].Admin().Change(t.Context(), remove(lost[0]))
		a.Must(err)
		defer time.AfterFunc(1200*time.Millisecond, a.Heal).Stop() // once it has found that the other is down
		if _, err := stale.Admin().Change(t.Context(), remove(lost[1])); !backupclient.HasCode(err, wire.DataLoss) {
			t.Errorf("the removal of the other replica: %v, want a refusal", err)
		}
	})
}

// replicasWithoutVoter returns the nodes of some partition that raft can do without.
func (s *site) replicasWithoutVoter(st *metadata.State) []*node.Node {
	s.t.Helper()
	for _, partition := range st.Ring.Assignments {
		var nodes []*node.Node
		for _, replica := range partition.Replicas {
			if m, _ := st.Member(replica.Node); !m.Voter {
				nodes = append(nodes, s.Named(m.Name))
			}
		}
		if len(nodes) == len(partition.Replicas) {
			return nodes
		}
	}
	s.t.Fatal("each partition has a replica at a voter")
	return nil
}
