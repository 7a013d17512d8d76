package sites

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// Behind a load balancer, the next request of a command may reach a node that has not heard of the last one's effect.

// isolateLast disconnects the last node, so that it keeps the role that the cluster has now.
func (s *site) isolateLast() *node.Node {
	n := s.Node(len(s.Nodes()) - 1)
	s.Isolate(n)
	s.AwaitStatus(s.Node(0), "the isolation is noticed", func(s *admin.StatusView) bool { return !s.Healthy })
	return n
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
		for _, n := range b.Others(stale) {
			b.SetLink(n, stale, sim.Link{Delay: 100 * time.Millisecond})
		}
		stray := make(chan *node.Node, 100)
		for range cap(stray) {
			stray <- stale
		}
		b.Must(b.run(straying(restorePlan(plan), "/v1/standby/import/records", stray)))
		b.WantGet("k", "v")
	})
}
