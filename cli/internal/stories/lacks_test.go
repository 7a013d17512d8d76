package stories

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// Two services count by key. A sale is also a message, which awards a point.
var (
	sell   = typed.Command[none, none]{Service: "sales", Name: "sell"}
	sold   = typed.Query[none, int]{Service: "sales", Name: "count"}
	award  = typed.Command[none, none]{Service: "points", Name: "award"}
	points = typed.Query[none, int]{Service: "points", Name: "count"}
)

const countedKeys = 12

func countUp(tx *ringcore.Tx) {
	marks, _ := tx.Get(tx.Key())
	tx.Put(tx.Key(), []byte(string(marks)+"x"))
}

func counted(tx *ringcore.Tx, _ none) (int, error) {
	marks, _ := tx.Get(tx.Key())
	return len(marks), nil
}

func salesService() ringcore.Service {
	return testcluster.Service("sales", 0, typed.Methods{sold.By(counted), sell.By(func(tx *ringcore.Tx, _ none) (none, error) {
		countUp(tx)
		return none{}, award.Send(tx, string(tx.Key()), none{})
	})})
}

// pointsService does not return from a command while hangs is set. That may be nil.
func pointsService(replicas int, hangs *atomic.Bool) ringcore.Service {
	return testcluster.Service("points", replicas, typed.Methods{points.By(counted), award.By(func(tx *ringcore.Tx, _ none) (none, error) {
		for hangs != nil && hangs.Load() {
			time.Sleep(100 * time.Millisecond)
		}
		countUp(tx)
		return none{}, nil
	})})
}

// simulateThree runs a story that begins with a site of three nodes.
func simulateThree(t *testing.T, story func(t *testing.T, a *site), services ...ringcore.Service) {
	t.Helper()
	cfg := node.Config{Partitions: 8, Services: services, HandlerLimit: time.Hour}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		story(t, &site{Cluster: c, t: t, endpoint: c.Named("n1").Info().HTTPAddr, cfg: cfg, archive: filepath.Join(testenv.MemoryDir(t), "archive")})
	})
}

// anotherWith is another, with a program of its own.
func (s *site) anotherWith(services ...ringcore.Service) *site {
	other := *s
	other.cfg.Services = services
	return other.another()
}

// follows starts the archiver of a and the importer of s.
func (s *site) follows(a *site) {
	a.start("backup URL --follow")
	s.start("standby follow URL")
	s.keepsUpWith(a)
}

// keepsUpWith checks that a write to kv reaches the standby s within a few rounds.
func (s *site) keepsUpWith(a *site) {
	s.t.Helper()
	now := time.Now().String()
	a.Put("now", now)
	time.Sleep(5 * time.Second)
	s.WantGet("now", now)
}

// rollTo restarts a node with another program.
func (s *site) rollTo(n *node.Node, services ...ringcore.Service) *node.Node {
	return s.Restart(n, testcluster.Services(services...))
}

func (s *site) countAll(n *node.Node, command typed.Command[none, none]) {
	s.t.Helper()
	for i := range countedKeys {
		_, err := command.Do(s.t.Context(), n, testcluster.Key(i), none{})
		s.Must(err)
	}
}

func (s *site) wantCounts(query typed.Query[none, int], want int) {
	s.t.Helper()
	for i := range countedKeys {
		if got, err := query.Do(s.t.Context(), s.Node(0), testcluster.Key(i), none{}); got != want || err != nil {
			s.t.Fatalf("%s of key %d: %d, %v; want %d", query.Service, i, got, err, want)
		}
	}
}

func (s *site) saysNot(line, word string) {
	s.t.Helper()
	if said := s.ok(line); strings.Contains(said, word) {
		s.t.Fatalf("ringcore %s:\n%s", line, said)
	}
}

func (s *site) removePoints() {
	s.t.Helper()
	s.Settle()
	res, body := s.Request(s.Node(0), "POST", "/v1/cluster/remove-service", `{"service":"points","commit":true,"accept_loss":true}`)
	if res.StatusCode != http.StatusOK {
		s.t.Fatal(body)
	}
}

func TestCanaryStopsNoArchive(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, a *site) {
		b := a.another()
		b.follows(a)
		for i, program := range [][]ringcore.Service{{pointsService(0, nil)}, nil} {
			a.rollTo(a.Named("n3"), program...)
			b.keepsUpWith(a)
			a.saysNot("standby status", "lacks")
			a.ok(fmt.Sprint("backup URL.", i))
		}
		a.start("backup URL --follow --base-every 2s")
		b.keepsUpWith(a)
		a.saysNot("standby status", "cannot")
		a.saysNot("restore URL --list", "gap")
		c := a.another()
		c.ok("restore URL")
		c.ok("restore URL --merge")
		a.ok("standby demote")
		b.ok("standby promote")
	})
}

// The archiver's endpoint is the last to get the service, and the standby gets it later still.
func TestRolloutLeavesNoGap(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, a *site) {
		added := pointsService(0, nil)
		early, late := a.anotherWith(added), a.another()
		early.follows(a)
		stop := late.start("standby follow URL")
		a.rollTo(a.Named("n3"), added)
		early.keepsUpWith(a)
		a.countAll(a.rollTo(a.Named("n2"), added), award)
		late.keepsUpWith(a)
		early.wantCounts(points, 1)
		a.ok("backup URL.half")
		a.countAll(a.rollTo(a.Named("n1"), added), award)
		late.keepsUpWith(a)
		early.wantCounts(points, 2)
		a.saysNot("restore URL --list", "gap")
		early.saysNot("standby status", "lacks")

		late.exits(base.ExitUnhealthy, "cluster status", "the standby lacks the writes of service points", "program does not have it")
		a.ok("standby demote")
		late.exits(base.ExitRefused, "standby promote", "service points", "run the primary's program")
		late.exits(base.ExitRefused, "standby promote --without-archive", "service points")
		late.exits(base.ExitTimeout, "standby wait --wait-timeout 1s", "service points")
		stop()
		late.rollTo(late.Node(0), added)
		late.ok("standby promote")
		late.wantCounts(points, 2)

		restored := a.anotherWith(added)
		restored.ok("restore URL.half")
		restored.wantCounts(points, 1)
	})
}

// By the time of the upgrade, the first segments with the service have expired.
func TestStandbyCatchesUpWithAService(t *testing.T) {
	testenv.Long(t)
	simulate(t, false, func(_ *testing.T, a *site) {
		added := pointsService(0, nil)
		a.cfg.Storage = ""
		a = a.another()
		b, never := a.another(), a.another()
		a.start("backup URL --follow --keep 10s")
		b.start("standby follow URL")
		never.start("standby follow URL")
		b.keepsUpWith(a)
		a.countAll(a.rollTo(a.Node(0), added), award)
		for range 8 {
			b.keepsUpWith(a)
		}
		b.rollTo(b.Node(0), added)
		b.keepsUpWith(a)
		b.wantCounts(points, 1)

		b.rollTo(b.Node(0))
		a.countAll(a.Node(0), award)
		b.keepsUpWith(a)
		b.rollTo(b.Node(0), added)
		b.keepsUpWith(a)
		b.wantCounts(points, 2)
		b.saysNot("standby status", "lacks")
		never.ok("standby promote --stopped --accept-loss", "lacks the writes of service points")
	})
}

func TestDroppedServiceIsNamedAndKept(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, a *site) {
		b := a.another()
		a.countAll(a.Node(0), award)
		b.follows(a)
		for _, n := range a.Nodes() {
			a.rollTo(n)
			b.keepsUpWith(a)
		}
		const lacks = "lacks the writes of service points"
		a.exits(base.ExitUnhealthy, "cluster status", lacks, "points is not running on n1, n2, n3")
		a.exits(base.ExitRefused, "standby demote", lacks)
		a.exits(base.ExitFailed, "backup URL.part", "lacks the records of service points", "keep the earlier backups")

		a.start("backup URL --follow --keep 4s")
		for range 3 {
			b.keepsUpWith(a)
		}
		c := a.another()
		c.ok("restore URL --accept-loss", lacks)
		c.wantCounts(points, 1)

		a.removePoints()
		b.keepsUpWith(a)
		a.saysNot("standby status", "lacks writes")
		b.ok("standby status", "the primary has removed it", "last copy")
		for _, n := range a.Nodes() {
			a.rollTo(n, a.cfg.Services...)
		}
		b.keepsUpWith(a)
		b.ok("standby status", "added it again")
		b.rollTo(b.Node(0))
		b.removePoints()
		b.rollTo(b.Node(0), a.cfg.Services...)
		b.keepsUpWith(a)
		b.saysNot("standby status", "lacks")
		b.wantCounts(points, 0)
	}, pointsService(0, nil))
}

// Batches of messages from sales are in doubt when points gets into trouble.
func TestTroubledServiceStopsNoOther(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	for cause, replicas := range map[string]int{"can be read": 1, "hangs": 3} {
		t.Run(cause, func(t *testing.T) {
			hangs := new(atomic.Bool)
			simulateThree(t, func(_ *testing.T, a *site) {
				defer hangs.Store(false)
				oneNode := []ringcore.Service{salesService(), pointsService(0, nil)}
				b := a.anotherWith(oneNode...)
				a.countAll(a.Node(0), sell)
				b.follows(a)
				hangs.Store(true)
				a.countAll(a.Node(0), sell)
				dead := a.Named("n3")
				if replicas == 1 {
					time.Sleep(100 * time.Millisecond)
					a.Kill(dead)
					hangs.Store(false)
				}
				time.Sleep(8 * time.Second)
				a.countAll(a.Node(0), sell)
				b.keepsUpWith(a)
				b.wantCounts(sold, 3)
				b.wantCounts(points, 1)

				const lacks = "lacks the writes of service points"
				a.exits(base.ExitUnhealthy, "cluster status", lacks, cause)
				b.exits(base.ExitRefused, "standby promote", lacks, cause)
				a.ok("restore URL --verify", lacks)
				a.ok("restore URL --list", lacks)
				c := a.anotherWith(oneNode...)
				refusal := c.exits(base.ExitRefused, "restore URL", lacks)
				c.ok(regexp.MustCompile(`restore \S+ --at \S+`).FindString(refusal))
				c.wantCounts(sold, 1)
				c.wantCounts(points, 1)

				a.exits(base.ExitFailed, "backup URL.part", "lacks the records of service points", cause)
				c.exits(base.ExitRefused, "restore URL.part --merge", "service points")
				c.ok("restore URL.part --merge --accept-loss", "service points")
				c.wantCounts(sold, 3)

				hangs.Store(false)
				if replicas == 1 {
					a.Restart(dead)
				}
				a.AwaitIdle()
				b.keepsUpWith(a)
				a.ok("standby demote")
				b.ok("standby promote")
				b.AwaitIdle()
				b.wantCounts(points, 3)
			}, salesService(), pointsService(replicas, hangs))
		})
	}
}

// The partition has writes for the next round when its worker gets stuck.
func TestHangingCommandStopsNoArchive(t *testing.T) {
	testenv.Long(t)
	hangs := new(atomic.Bool)
	simulateThree(t, func(t *testing.T, a *site) {
		defer hangs.Store(false)
		b := a.another()
		b.follows(a)
		a.countAll(a.Node(0), award)
		hangs.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		award.Do(ctx, a.Node(0), testcluster.Key(countedKeys-1), none{})
		b.keepsUpWith(a)
		b.wantCounts(points, 1)
	}, pointsService(1, hangs))
}

func TestArchiveBeginsWithoutAService(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, a *site) {
		b := a.another()
		a.countAll(a.Node(0), award)
		dead := a.Named("n3")
		a.Kill(dead)
		a.start("backup URL --follow")
		time.Sleep(10 * time.Second)
		b.follows(a)
		b.ok("standby status", "lacks writes of service points")
		a.Restart(dead)
		a.Settle()
		b.keepsUpWith(a)
		b.wantCounts(points, 1)
		c := a.another()
		c.ok("restore URL")
		c.wantCounts(points, 1)
	}, pointsService(1, nil))
}

func TestStandbyGoesOnWithoutItsOwnNode(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, b *site) {
		a := b.another()
		b.follows(a)
		dead := b.Named("n3")
		b.Kill(dead)
		a.countAll(a.Node(0), award)
		time.Sleep(30 * time.Second)
		b.keepsUpWith(a)
		b.ok("standby status", "service points", "unavailable here")
		b.Restart(dead)
		b.Settle()
		b.keepsUpWith(a)
		b.wantCounts(points, 1)
	}, pointsService(1, nil))
}

// Under a hold the archive cannot go on, and status says why.
func TestStatusGivesTheArchiversError(t *testing.T) {
	testenv.Long(t)
	simulate(t, true, func(_ *testing.T, a *site) {
		a.start("backup URL --follow")
		archived()
		a.Restart(a.Node(0), testcluster.Services(), func(s *testcluster.Spec) { s.Hold = map[string]int{"metadata": 7} })
		time.Sleep(70 * time.Second)
		a.ok("standby status", "the archiver has failed", "service lots is not running")
		a.saysNot("standby status", "see that the archiver runs")
	})
}

func TestAdviceKeepsTheLastCopy(t *testing.T) {
	simulate(t, false, func(_ *testing.T, a *site) {
		b := a.another()
		b.Put("k", "the only copy")
		a.start("backup URL --follow")
		archived()
		b.exits(base.ExitRefused, "standby follow URL", "keep this cluster's data")
		b.exits(base.ExitRefused, "restore URL", "back this one up")
	})
}
