package stories

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// The manual's drill, without a pause between its lines.
func TestDocumentedDrill(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		b := a.another()
		here := strings.NewReplacer("ringcore ", "", "archive", "URL", "$A", a.endpoint, "$B", b.endpoint)
		for _, line := range documented(t, "disaster-recovery.md", "The drill") {
			command, background := strings.CutSuffix(here.Replace(line), "&")
			switch {
			case strings.HasPrefix(line, "kill"):
				a.Kill(a.Node(0))
			case !strings.HasPrefix(line, "ringcore") || strings.HasPrefix(command, "dev"): // the sites run already
			case background:
				b.start(command)
			case strings.HasPrefix(command, "standby promote --endpoint"):
				b.exits(base.ExitRefused, command, "is lost")
			default:
				b.ok(command)
			}
		}
		b.WantGet("greeting", "hello")
	})
}

func TestNoPromotionBeforeTheBase(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		const promote = "standby promote --stopped --accept-loss"
		b := a.another()
		b.exits(base.ExitRefused, promote, "never been a standby")

		a.Put("k", "1")
		stop := a.start("backup URL --follow")
		time.Sleep(500 * time.Millisecond) // only the next segment names the base
		stop()
		b.start("standby follow URL")
		time.Sleep(2 * time.Second)
		b.exits(base.ExitRefused, promote, "first base")
		b.exits(base.ExitRefused, promote+" --without-archive", "first base")
		b.exits(base.ExitRefused, "kv put k 2")
		b.exits(base.ExitTimeout, "standby wait --wait-timeout 1s", "first base")

		a.start("backup URL --follow")
		b.ok("standby wait")
		b.ok(promote, "promoted")
		b.WantGet("k", "1")
		b.ok(promote, "a primary already")
	})
}

func TestOldPrimaryStopsWhenItLearnsOfTheTakeover(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		b, other := a.another(), a.another()
		other.Put("k", "other")
		a.openLot("lamp", 15*time.Second)
		stop := a.start("backup URL --follow")
		b.start("standby follow URL")
		time.Sleep(5 * time.Second)
		stop()
		a.Put("k", "never archived")
		b.ok("standby promote --stopped --accept-loss")

		a.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		a.exits(base.ExitRefused, "kv put k 2")
		a.exits(base.ExitUnhealthy, "cluster status", "superseded", "taken the archive over")
		a.exits(base.ExitRefused, "standby promote URL --stopped --accept-loss", "taken the archive over")
		a.exits(base.ExitRefused, "standby demote", "taken the archive over")
		a.WantGet("k", "never archived")
		a.ok("backup URL.rest")
		time.Sleep(15 * time.Second)
		a.bank.want(t, 3, 3)

		// A cluster that was only given the wrong URL goes on, and so does one whose operator insists.
		a.ok("standby promote --without-archive --stopped --accept-loss")
		for _, s := range []*site{other, a} {
			s.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
			s.Put("k", "3")
		}
	})
}

// The cluster has forgotten its archive, but the archive still knows the cluster.
func TestOldPrimaryStopsAfterItsArchiveHasEnded(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		b := a.another()
		a.Put("k", "1")
		stop := a.start("backup URL --follow")
		b.start("standby follow URL")
		time.Sleep(5 * time.Second)
		stop()
		b.ok("standby promote --stopped --accept-loss")
		b.start("backup URL --follow")
		a.ok("backup URL --end")
		archived()
		a.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		a.exits(base.ExitRefused, "kv put k 2")
	})
}

// No archiver has run since the takeover, so that is still the newest segment.
func TestDemotionRightAfterATakeoverIsTakenBack(t *testing.T) {
	simulate(t, false, func(_ *testing.T, a *site) {
		b, restored := a.another(), a.another()
		a.Put("early", "1")
		stop := a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		stop()
		b.ok("standby promote --stopped --accept-loss")
		b.Put("late", "2")
		b.exits(base.ExitFailed, "standby demote", "see that the archiver runs")
		b.ok("standby promote URL")
		b.start("backup URL --follow")
		archived()
		restored.ok("restore URL")
		restored.WantGet("early", "1")
		restored.WantGet("late", "2")
	})
}

func TestRehearsalLeavesProductionAlone(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		b, eager := a.another(), a.another()
		a.start("backup URL --follow")
		stopImporter := eager.start("standby follow URL")
		eager.ok("standby wait")
		stopImporter()
		a.openLot("lamp", 10*time.Second)
		a.Put("k", "1")
		here := strings.NewReplacer("ringcore ", "", "s3://backups/shop", "URL")
		for _, line := range documented(t, "standby.md", "Rehearse a promotion") {
			if command, background := strings.CutSuffix(here.Replace(line), "&"); background {
				b.start(command)
			} else {
				b.ok(command)
			}
		}
		b.WantGet("k", "1")
		b.Put("k", "rehearsal")
		b.ok("cluster status", "rehearsal", "paused")
		b.exits(base.ExitRefused, "standby promote --stopped --accept-loss", "has rehearsed")
		b.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		b.Put("k", "rehearsal")
		a.exits(base.ExitRefused, "standby promote --rehearse", "on a standby")

		a.Put("k", "2")
		time.Sleep(12 * time.Second)
		a.bank.want(t, 3, 3)
		eager.ok("standby promote --rehearse --run-calls", "runs its timers")
		eager.WantGet("k", "2")
		eager.openLot("bowl", 0)
		time.Sleep(time.Second)
		a.AwaitIdle()
		a.bank.want(t, 6, 6)
		a.ok("cluster status", "primary; its archive is")
	})
}

func TestUsersFollowThePrimary(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		b := a.another()
		for _, name := range []string{"kept", "rotated", "removed", "demoted"} {
			a.ok("user add " + name + " --role write")
		}
		a.start("backup URL --follow --users")
		stop := b.start("standby follow URL --users")
		wantSame := func() {
			t.Helper()
			_, want := a.Request(a.Node(0), http.MethodGet, "/v1/backup/users", "")
			if _, got := b.Request(b.Node(0), http.MethodGet, "/v1/backup/users", ""); got != want {
				t.Fatalf("the standby has %s, want %s", got, want)
			}
		}
		time.Sleep(5 * time.Second)
		wantSame()
		a.ok("user rotate rotated")
		a.ok("user remove removed")
		a.ok("user remove demoted")
		a.ok("user add demoted --role read")
		archived()
		wantSame()

		stop()
		a.ok("user add last --role read")
		a.ok("standby demote")
		b.ok("standby promote --users")
		wantSame()
	})
}

// A demoted primary whose last writes are in the archive has lost nothing by the takeover, even if it learns of both late.
func TestDemotedPrimaryIsNotSuperseded(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		b := a.another()
		a.Put("k", "1")
		client := a.BackupClient()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan error)
		go func() { // this archiver never tells the cluster that its End is stored
			ended <- archive.Archiver{Folder: store.Dir(a.archive), Source: struct{ archive.Source }{client.Source()}}.Run(ctx)
		}()
		b.start("standby follow URL")
		b.ok("standby wait")
		_, err := client.Demote(t.Context())
		a.WantError(err, "lacks the last writes")
		stop()
		<-ended
		b.ok("standby promote")

		a.start("backup URL --follow")
		time.Sleep(time.Second)
		a.ok("standby status", "standby at segment")
	})
}

// A call that the operator has stopped does not run at the other site, or in a restored cluster.
func TestPauseGoesWithTheCalls(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		b := a.another()
		a.ok("service pause wallets")
		a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		b.ok("cluster status", "service wallets are paused")
		a.ok("service resume wallets")
		a.ok("service pause lots")
		a.openLot("lamp", 0)
		a.ok("backup URL.full")
		a.ok("standby demote")
		b.ok("standby promote")
		a.another().ok("restore URL.full", "lots was paused then")
		a.another().ok("restore URL", "lots was paused then")
		time.Sleep(2 * time.Second)
		a.bank.want(t, 0, 0)
		_, err := refund.Do(t.Context(), b.Node(0), "lamp", none{})
		b.Must(err)
		a.AwaitIdle()
		a.bank.want(t, 1, 1)
	})
}

// A cluster that can still be rolled back stops its writes in the way that older versions know.
func TestOldPrimaryStopsUnderAHold(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		b := a.another()
		a.Restart(a.Node(0), func(s *testcluster.Spec) { s.Hold = map[string]int{"metadata": 6} })
		stop := a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		stop()
		b.ok("standby promote --stopped --accept-loss")
		a.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		a.exits(base.ExitRefused, "kv put k 2")
	})
}

func TestImporterKeepsItsOwnUser(t *testing.T) {
	simulate(t, false, func(t *testing.T, b *site) {
		b.ok("user add importer --role admin")
		b.ok("user add revoked --role read")
		node := b.Node(0).Admin().(interface {
			BackupUsers(context.Context) ([]admin.BackupUser, error)
			ReplaceUsers(ctx context.Context, users []admin.UserToRestore, except string) ([]string, error)
		})
		users, err := node.BackupUsers(t.Context())
		b.Must(err)
		time.Sleep(time.Second)
		b.ok("user remove revoked")
		atPrimary := []admin.UserToRestore{{Name: "importer", Removed: time.Now()}, admin.UserToRestore(users[1])}
		kept, err := node.ReplaceUsers(t.Context(), atPrimary, "importer")
		b.Must(err)
		if listed := b.ok("user list", "importer"); len(kept) != 2 || strings.Contains(listed, "revoked") {
			t.Errorf("%q were kept, and the users are:\n%s", kept, listed)
		}
	})
}
