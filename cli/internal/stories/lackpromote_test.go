package stories

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// ends runs an archiver or an importer, which must fail by itself.
func (s *site) ends(line string, words ...string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	said, code := s.run(ctx, s.words(line)...)
	if code == 0 {
		s.t.Fatalf("ringcore %s goes on:\n%s", line, said)
	}
	s.Must(testcluster.Mentions(said, words...))
}

// withPointsSkipped runs a story in which the primary a has 3 points for each key. The standby b no longer runs that
// service and has 1, or has never run it.
func withPointsSkipped(t *testing.T, everRan bool, story func(a, b *site)) {
	testenv.Long(t)
	simulate(t, false, func(_ *testing.T, a *site) {
		a.cfg.Storage = ""
		a = a.another()
		b := a.another()
		b.follows(a)
		a.cfg.Services = append(a.cfg.Services, pointsService(0, nil))
		a.countAll(a.rollTo(a.Node(0), a.cfg.Services...), award)
		if everRan {
			b.rollTo(b.Node(0), a.cfg.Services...)
			b.keepsUpWith(a)
			b.wantCounts(points, 1)
			b.rollTo(b.Node(0))
		}
		a.countAll(a.Node(0), award)
		a.countAll(a.Node(0), award)
		b.keepsUpWith(a)
		story(a, b)
	})
}

func TestPromotionWithoutAServiceClosesTheArchive(t *testing.T) {
	for name, everRan := range map[string]bool{"behind": true, "new": false} {
		t.Run(name, func(t *testing.T) {
			withPointsSkipped(t, everRan, func(a, b *site) {
				said := b.ok("standby promote --stopped --accept-loss")
				b.ends("backup URL --follow", "closed", "new URL")
				a.Put("late", "v")
				archived()
				a.ok("standby status", "superseded")
				b.ok("standby status", "--service points --merge")

				b.rollTo(b.Node(0), a.cfg.Services...)
				b.ok(regexp.MustCompile(`restore \S+ .*--service points --merge`).FindString(said), "12 records")
				b.wantCounts(points, 3)
				b.ok("restore URL --service points --merge", "12 records", "closed")
				b.saysNot("standby status", "--merge")
				b.ends("backup URL --follow", "closed")

				c := a.another()
				b.archive += ".new"
				c.archive = b.archive
				c.follows(b)
				b.countAll(b.Node(0), award)
				c.keepsUpWith(b)
				c.wantCounts(points, 4)
			})
		})
	}
}

func TestStandbyOfAClosedArchiveIsTold(t *testing.T) {
	withPointsSkipped(t, true, func(a, b *site) {
		a.ok("standby demote")
		_, said := b.Request(b.Node(0), "POST", "/v1/standby/promote", `{"stopped":true,"accept_loss":true}`)
		a.ends("standby follow URL", "closed", "keep this one")
		b.Must(testcluster.Mentions(said, "--service points --merge"))

		a.exits(base.ExitRefused, "standby promote", "not demoted")
		a.ok("standby promote --stopped --accept-loss", "same archive")
		a.countAll(a.Node(0), award)
		c := a.another()
		c.follows(a)
		c.wantCounts(points, 4)
	})
}

// No segment comes after the removal, so the standby skips nothing.
func TestServiceRemovedAtTheStandbyIsLacking(t *testing.T) {
	withPointsSkipped(t, true, func(a, b *site) {
		b.rollTo(b.Node(0), a.cfg.Services...)
		b.keepsUpWith(a)
		a.ok("standby demote")
		archived()
		b.rollTo(b.Node(0))
		b.removePoints()
		b.exits(base.ExitRefused, "standby promote", "service points")
		b.ok("standby promote --stopped --accept-loss", "--service points --merge")
		b.ends("backup URL --follow", "closed")
	})
}

func TestRestoreOfARenewedServiceNamesItsEarlierRecords(t *testing.T) {
	withPointsSkipped(t, false, func(a, _ *site) {
		a.rollTo(a.Node(0))
		archived()
		a.removePoints()
		a.rollTo(a.Node(0), a.cfg.Services...)
		archived()
		c := a.another()
		said := c.ok("restore URL --service points --merge")
		c.wantCounts(points, 0)
		c.ok(regexp.MustCompile(`restore \S+ --at .* --merge`).FindString(said))
		c.wantCounts(points, 3)
	})
}

func TestRollbackCheckNamesTheCostOfAHold(t *testing.T) {
	simulate(t, false, func(_ *testing.T, a *site) {
		a.ok("cluster rollback-check --to 5", "metadata=7", "one service in trouble stops")
	})
}
