package sites

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var withoutArchive = admin.PromoteRequest{Stopped: true, AcceptLoss: true, WithoutArchive: true}

// skipsNoService holds a standby at the version whose importer stops where it cannot import a service.
func skipsNoService(s *testcluster.Spec) { s.Hold = map[string]int{"metadata": 7} }

// renew removes the service sets from a cluster of one node, and adds it again.
func (s *site) renew(sets testcluster.Option) {
	s.Restart(s.Node(0), testcluster.Services())
	s.Settle()
	s.wantHTTP("POST", "/v1/cluster/remove-service", `{"service":"sets","commit":true,"accept_loss":true}`, http.StatusOK)
	s.Restart(s.Node(0), sets)
	s.Settle()
}

// No segment shows the service missing: the archiver is stopped meanwhile, or has not begun after a switch-over.
func TestServiceReturnsBetweenTwoSegments(t *testing.T) {
	testenv.SlowUnderRace(t)
	sets := testcluster.Services(testcluster.Service("sets", 0, testcluster.Set{}))
	simulate(t, 1, small, func(t *testing.T, a *site) {
		wantRestored := func(from *site, want string) {
			c := a.another(1, small, sets)
			c.Must(c.run(restorePlan(from.awaitArchived())))
			c.wantSet(want)
			c.destroy()
		}
		b := a.another(1, small, sets, skipsNoService)
		a.add("a")
		archiver, importer := pair(a, b)
		archiver.stop()
		a.renew(sets)
		a.add("b")
		a.start(backUp, nil)
		wantRestored(a, "b")
		b.WantError(importer.wait(), `has removed service "sets" and added it again`)
		b.renew(sets)
		b.Must(b.start(promoteOnceDemoted(a), eachStep()).wait())
		b.wantSet("b")

		archiver = b.start(backUp, nil) // that the clusters' generations differ means nothing
		wantRestored(b, "b")
		a.start(follow, nil)
		switchOver(b, a)
		archiver.stop()
		switchOver(a, b)
		b.renew(sets)
		b.add("c")
		b.start(backUp, nil)
		wantRestored(b, "c")
	}, sets)
}

// promoteOnceDemoted demotes the primary, and returns the promotion of its standby.
func promoteOnceDemoted(primary *site) command {
	_, err := primary.BackupClient().Demote(primary.t.Context())
	primary.Must(err)
	return promote(admin.PromoteRequest{})
}

// lose deletes the segments after one, and returns the function that puts them back.
func (s *site) lose(after uint64) (putBack func()) {
	memory, lost := s.store.(*store.Memory), make(map[string][]byte)
	for file, err := range memory.List(s.t.Context(), "log", fmt.Sprintf("log/%09d/%012d.seg", 0, after)) {
		s.Must(err)
		lost[file.Name] = memory.Get(file.Name)
		memory.Set(file.Name, nil)
	}
	return func() {
		for name, b := range lost {
			memory.Set(name, b)
		}
	}
}

func TestLostNewestSegments(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		const lost = "newest segments are missing"
		b := a.another(1, small)
		archiver, importer := pair(a, b)
		kept := a.awaitArchived().To.Number
		a.Put("k", "1")
		b.awaitImported(a)
		time.Sleep(3 * time.Second)
		putBack := a.lose(kept)

		a.Put("k", "2")
		a.WantError(archiver.wait(), lost)
		a.WantError(a.run(backUp), lost)
		b.WantError(importer.wait(), lost)
		b.WantError(b.run(follow), lost)
		b.WantError(b.run(promote(afterDisaster)), lost)
		if last, err := a.archive().Last(t.Context()); err != nil || last.Number != kept {
			t.Fatalf("the log has gone on: %+v, %v", last, err)
		}

		putBack()
		archiver, importer = pair(a, b)
		b.WantGet("k", "2")

		// The primary is made to forget the archive, and then gives the lost segments' numbers to others.
		archiver.stop()
		importer.stop()
		a.lose(kept)
		a.wantHTTP("POST", "/v1/rounds/end", fmt.Sprintf(`{"archive":%q}`, a.archive().ID), http.StatusOK)
		a.start(backUp, nil)
		for a.awaitArchived().To.Number <= b.view().Applied.Number {
			a.nudge()
		}
		b.WantError(b.run(follow), "another has taken its number")
	})
}

func TestStandbyBehindRetention(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, small)
		a.start(backUpKeeping(3*time.Second), nil)
		a.archive()
		importer := b.start(follow, nil)
		b.awaitImported(a)
		importer.stop()
		testcluster.Eventually(t, "the standby's next segment has expired", func() error {
			a.nudge()
			if _, err := a.archive().Head(t.Context(), b.view().Applied.Number+1); err == nil || a.awaitArchived().From.Number <= b.view().Applied.Number {
				return errors.New("it is kept")
			}
			return nil
		})
		if err := b.run(follow); err == nil || errors.Is(err, archive.ErrDamaged) || !strings.Contains(err.Error(), "have expired") {
			t.Fatal(err)
		}
	})
}

func backUpKeeping(keep time.Duration) command {
	return func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
		return archive.Archiver{Folder: folder, Source: client.Source(), Keep: keep, Logger: s.Logger("archiver")}.Run(ctx)
	}
}

// A cluster takes writes only when its clock has passed the imported records.
func TestClockBehindTheArchive(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b, c := a.another(1, small), a.another(1, small)
		a.Machine(a.Node(0)).SetClock(20 * time.Second)
		a.Restart(a.Node(0))
		a.Put("k", "old")
		archiver, importer := pair(a, b)
		plan := a.awaitArchived()
		archiver.stop()
		time.Sleep(time.Second)
		importer.stop()
		promoteB := func() error { _, err := b.BackupClient().AskPromotion(t.Context(), withoutArchive); return err }
		b.WantError(promoteB(), "ahead of this cluster's clock")
		c.WantError(c.run(restorePlan(plan)), "ahead of this cluster's clock")

		time.Sleep(time.Until(plan.To.Fixed) - 2*time.Second)
		for s, open := range map[*site]func() error{b: promoteB, c: func() error { return c.run(restorePlan(plan)) }} {
			if s.Must(open()); time.Now().Before(plan.To.Fixed) {
				t.Errorf("it takes writes %s early", time.Until(plan.To.Fixed))
			}
			s.Put("k", "new")
			s.WantGet("k", "new")
		}
	})
}

// The archive's End promises that nothing follows. It is taken back when the cluster takes writes again.
func TestDemotionIsUndoneWithoutTheArchive(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, small)
		_, importer := pair(a, b)
		promotion := promoteOnceDemoted(a)
		_, err := a.BackupClient().AskPromotion(t.Context(), withoutArchive)
		a.Must(err)
		a.Put("k", "v")
		c := a.another(1, small)
		c.Must(c.run(restorePlan(a.awaitArchived())))
		c.WantGet("k", "v")
		b.WantError(importer.wait(), "starts over")
		b.WantError(b.run(promotion), "starts over")
	})
}

func TestFailingBaseShows(t *testing.T) {
	simulate(t, 2, small, func(t *testing.T, a *site) {
		memory := a.store.(*store.Memory)
		memory.SetFault(func(op store.Op, name string) error {
			if op == store.OpCreate && strings.HasPrefix(name, "base/") {
				return store.ErrFull
			}
			return nil
		})
		a.start(backUp, nil)
		time.Sleep(5 * time.Second)
		for _, n := range a.Nodes() {
			_, metrics := a.Request(n, "GET", "/metrics", "")
			_, status := a.Request(n, "GET", "/v1/cluster/status", "")
			a.Must(testcluster.Mentions(metrics+status, "ringcore_archive_failing 1", "the archiver cannot store a base", "there is no room"))
		}
		memory.SetFault(nil)
		a.awaitArchived()
		time.Sleep(time.Second)
		a.wantHTTP("GET", "/metrics", "", http.StatusOK, "ringcore_archive_failing 0")
	})
}

func TestIdleStandbyHasNoLag(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, small)
		archiver, _ := pair(a, b)
		time.Sleep(3 * time.Second)
		for range 20 {
			if view := b.view(); view.Lag != 0 {
				t.Fatal(view.Summary())
			}
			time.Sleep(2 * time.Second)
		}
		archiver.stop()
		time.Sleep(40 * time.Second)
		if view := b.view(); view.Lag < 40 {
			t.Fatalf("without heartbeats: %s", view.Summary())
		}
	})
}

func TestImporterLogsAnOutageOnce(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b, memory := a.another(1, small), a.store.(*store.Memory)
		archiver, importer := pair(a, b)
		archiver.stop()
		importer.stop()
		var log strings.Builder
		importer = b.start(asImporter(func(ctx context.Context, f *standby.Importer) error {
			f.Logger = slog.New(slog.NewTextHandler(&log, nil))
			return f.Run(ctx)
		}), nil)
		time.Sleep(time.Second)
		memory.SetFault(func(store.Op, string) error { return errors.New("the store is down") })
		time.Sleep(20 * time.Second)
		if importer.stop(); strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), "the store is down") {
			t.Errorf("it logs:\n%s", &log)
		}
	})
}
