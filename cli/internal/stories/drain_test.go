package stories

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestDrainKeepsTheMajority(t *testing.T) {
	for name, takeOut := range map[string]func(*site){
		"draining":    func(a *site) { a.ok("node drain n3", "may be stopped") },
		"just killed": func(a *site) { a.Crash(a.Named("n3")) },
		"down": func(a *site) {
			a.Kill(a.Named("n3"))
			time.Sleep(time.Minute)
		},
		"without the service": func(a *site) {
			a.rollTo(a.Named("n3"))
			time.Sleep(5 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateThree(t, func(t *testing.T, a *site) {
				n1 := a.Named("n1")
				a.Put("k", "v")
				takeOut(a)
				a.exits(base.ExitRefused, "node drain n2", "would end the majority", "n3", "--force")
				a.exits(base.ExitRefused, "node drain", "stopping n1")
				for path, body := range map[string]string{"/v1/node/drain": "{}", "/v1/nodes/n2/drain": ""} {
					if res, said := a.Request(n1, "POST", path, body); res.StatusCode != http.StatusConflict {
						t.Errorf("%s: %d %s", path, res.StatusCode, said)
					}
				}
				if n1.Parts().Meta.Draining() || a.Named("n2").Parts().Meta.Draining() {
					t.Fatal("a refused drain has begun")
				}
				a.ok("node drain n2 --force", "is draining, but", "would end the majority")
				_, said := a.Request(n1, "POST", "/v1/nodes/n2/drain?force=true", "")
				a.Must(testcluster.Mentions(said, `"draining"`))
				a.exits(base.ExitRefused, "node drain n2")
				a.ok("node resume n2")
			}, pointsService(0, nil))
		})
	}
}

func TestOnlyOneOfTwoDrainsAtOnceSucceeds(t *testing.T) {
	simulateThree(t, func(t *testing.T, a *site) {
		var drains sync.WaitGroup
		var drained atomic.Int32
		for _, n := range a.Nodes()[1:] {
			drains.Go(func() {
				said, code := a.run(t.Context(), "node", "drain", n.Name())
				if code == 0 {
					drained.Add(1)
				} else if n.Parts().Meta.Draining() {
					t.Errorf("%s stays draining after: %s", n.Name(), said)
				}
			})
		}
		drains.Wait()
		if drained.Load() > 1 {
			t.Error("two of three nodes may be stopped")
		}
	})
}

// Waiting would not help these clusters: they need each node at all times.
func TestWholeClusterThatNeedsEachNodeDrains(t *testing.T) {
	simulateThree(t, func(_ *testing.T, a *site) {
		for _, s := range []*site{a, a.anotherOf(2, 8), a.another()} {
			s.ok("node drain", "is draining, but", "would end the majority")
		}
	}, pointsService(1, nil))
}
