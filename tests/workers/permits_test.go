package workers

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// The stories of the permits' home: the partition of a built-in service that has their records.

// home returns the replicas of the home, the keeper's node first.
func (s *shop) home() (replicas []*node.Node) {
	for _, id := range s.Node(0).Parts().Meta.Ring().Voters(builtin.PermitsHome, 0) {
		replicas = append(replicas, s.Named(s.Node(0).Parts().Meta.State().NameOf(id)))
	}
	return replicas
}

func (s *shop) awaitHome(want bool) {
	s.t.Helper()
	testcluster.Eventually(s.t, "the permits' service", func() error {
		for _, n := range s.Nodes() {
			_, listed := n.Parts().Meta.Ring().Policy.Services[builtin.Permits]
			files, _ := filepath.Glob(filepath.Join(s.Dir(n), "*", "*", "vnodes", builtin.Permits, "*"))
			if listed != want || !want && len(files) > 0 {
				return fmt.Errorf("%s lists it: %t, and has %v", n.Name(), listed, files)
			}
		}
		return nil
	})
}

// wantHealthy also checks that nothing names the built-in service.
func (s *shop) wantHealthy() {
	s.t.Helper()
	s.AwaitHealthy()
	for _, route := range []string{"/v1/cluster/status", "/v1/services", "/v1/backup"} {
		testcluster.Within(s.t, 2*time.Second, route, func() error { // the status warns for a moment after the first Limit
			if _, text := s.Request(s.Node(0), "GET", route, ""); strings.Contains(text, builtin.Permits) {
				return fmt.Errorf("it has %s", text)
			}
			return nil
		})
	}
}

// wantStart starts a short job, which must end within a time.
func (s *shop) wantStart(within time.Duration, key string) {
	s.t.Helper()
	s.order(key, order{Args: "0s"})
	s.want(within, key, "ok 0s")
}

func TestTriesGoOnAndStartAfterTheKeepersDeath(t *testing.T) {
	story(t, 3, threeAtOnce, func(s *shop) {
		keeper, other := s.home()[0], s.home()[1]
		s.worker(worker.Config{Endpoints: []string{"http://" + other.Info().HTTPAddr}}, s.lasting)
		s.flood("long", 2, order{})
		s.awaitRunning(2)
		short := "short" // a partition's first task under a leader waits until the dead node counts as lost, also without a Limit
		for s.LeaderOf(service, "", short) == keeper {
			short += "er"
		}
		s.wantStart(time.Second, short)
		s.Kill(keeper)
		died := time.Now()
		s.caller = other
		s.order(short, order{Args: "0s"})
		s.want(3*time.Second, short, "ok 0s", "ok 0s")
		took := time.Since(died)
		s.t.Logf("a try has started %v after the death", took)
		if took > 3*time.Second {
			s.t.Error("that is too late")
		}
		s.flood("more", 20, order{})
		time.Sleep(time.Minute)
		s.wantCalls(5)
		s.wantPeak(3)
	})
}

func TestPermitsMoveThroughAResize(t *testing.T) {
	story(t, 3, threeAtOnce, func(s *shop) {
		s.worker(worker.Config{}, s.lasting)
		s.flood("long", 2, order{})
		s.awaitRunning(2)
		s.Resize(32)
		s.wantStart(2*time.Second, "short")
		s.flood("more", 20, order{})
		time.Sleep(40 * time.Second)
		s.wantCalls(4)
		s.wantPeak(3)
		s.wantHealthy()
	})
}

func TestNoPermitIsGrantedForTheLongestLeaseAfterALoss(t *testing.T) {
	testenv.Slow(t)
	inMemory := func(spec *testcluster.Spec) { spec.Storage = "memory" }
	oneReplica := func(spec *testcluster.Spec) { spec.Replicas = 1 }
	for name, c := range map[string]struct {
		nodes int
		opts  []testcluster.Option
		lose  func(s *shop)
	}{
		"the only replica is removed":  {3, []testcluster.Option{oneReplica}, func(s *shop) { s.ForceRemove(s.home()[0]) }},
		"two of three are removed":     {7, nil, (*shop).removeMostOfTheHome},
		"two of three lose the memory": {3, []testcluster.Option{inMemory}, (*shop).restartMostOfTheHome},
		"all lose the memory":          {1, []testcluster.Option{inMemory}, func(s *shop) { s.restartApart(s.Node(0)) }},
		"a loss is accepted":           {3, nil, (*shop).acceptLossOfMostOfTheHome},
	} {
		t.Run(name, func(t *testing.T) {
			task := job{Limit: typed.Limit{AtOnce: 3}, WorkerTimeout: 2 * time.Minute}
			story(t, c.nodes, task, func(s *shop) {
				cutOff := s.worker(worker.Config{}, s.lasting)
				s.flood("long", 3, order{})
				s.awaitRunning(3)
				cutOff.Isolate()
				s.worker(worker.Config{}, s.lasting)
				c.lose(s)
				s.caller = s.Node(0)
				s.flood("more", 8, order{})
				s.wantWarning("permits_wait", "may have been lost")
				time.Sleep(time.Minute)
				s.wantCalls(3)
				time.Sleep(65 * time.Second)
				s.awaitRunning(3) // a new leader of a task's partition waits for the whole WorkerTimeout again
				s.wantCalls(6)
				s.wantPeak(3)
				if status := s.status(); strings.Contains(status, "permits_wait") {
					s.t.Errorf("the status is still %s", status)
				}
			}, c.opts...)
		})
	}
}

func (s *shop) removeMostOfTheHome() {
	lost := s.home()[:2]
	for _, n := range lost {
		s.Kill(n)
	}
	time.Sleep(10 * time.Second)
	for _, n := range lost {
		s.Change(admin.ChangeRequest{Kind: "force-remove", Node: n.Name(), Stopped: new(true), AcceptLoss: true})
	}
}

func (s *shop) restartMostOfTheHome() {
	lost := s.home()[:2]
	for _, n := range lost {
		s.Crash(n)
	}
	for _, n := range lost {
		s.restartApart(n)
	}
}

func (s *shop) acceptLossOfMostOfTheHome() {
	lost := s.home()[:2]
	for _, n := range lost {
		s.Stop(n)
	}
	for _, n := range lost {
		folders, _ := filepath.Glob(filepath.Join(s.Dir(n), "*", "*", "vnodes"))
		if len(folders) != 1 {
			s.t.Fatalf("%s has the folders %v", n.Name(), folders)
		}
		s.Must(os.RemoveAll(folders[0]))
		_, err := s.TryRestart(n)
		s.Must(err)
	}
	time.Sleep(15 * time.Second) // each slot has asked the other replicas
	operator := s.Node(0).Admin().(admin.FullNode)
	losses, err := operator.Losses(s.t.Context())
	s.Must(err)
	_, err = operator.AcceptLoss(s.t.Context(), admin.AcceptLossRequest{ID: losses.ID})
	s.Must(err)
}

func TestLossOfOneReplicaOfTheHomeCostsNoWait(t *testing.T) {
	for _, storage := range []string{"memory", "disk"} {
		onNodes(t, 4, threeAtOnce, func(s *shop) {
			s.ForceRemove(s.home()[0])
			s.caller = s.Node(0)
			s.wantStart(2*time.Second, "removed")
			s.restartApart(s.home()[0])
			s.Settle()
			s.caller = s.Node(0)
			s.wantStart(2*time.Second, "restarted")
			s.wantHealthy()
		}, func(spec *testcluster.Spec) { spec.Storage = storage })
	}
}

func TestRestoredAndPromotedClustersGetNoPermitsAndDoNotWait(t *testing.T) {
	for name, replace := range map[string]func(s *shop){
		"restored": func(s *shop) {
			dir := filepath.Join(s.t.TempDir(), "backup")
			s.Must(s.TryBackup(s.Node(0), dir, ""))
			s.Rebuild(dir)
		},
		"promoted": func(s *shop) { s.SwitchOver() },
	} {
		t.Run(name, func(t *testing.T) {
			onNodes(t, 3, threeAtOnce, func(s *shop) {
				s.flood("long", 3, order{})
				s.awaitRunning(3)
				s.wantHealthy()
				replace(s)
				testcluster.Within(s.t, 3*time.Second, "the tries in the new cluster", func() error {
					if runs, running, _ := s.read(); len(runs) != 6 || running != 3 {
						return fmt.Errorf("%d of %d run", running, len(runs))
					}
					return nil
				})
				s.wantHealthy()
			})
		})
	}
}

func TestNodeWithPermitsIsEmptyEnoughToJoin(t *testing.T) {
	onNodes(t, 1, threeAtOnce, func(s *shop) {
		lone := s.OpenApart(testcluster.Alone)
		time.Sleep(time.Second)
		if _, listed := lone.Parts().Meta.Ring().Policy.Services[builtin.Permits]; !listed {
			s.t.Fatal("the lone node has no home")
		}
		records, err := lone.Parts().Vnodes.Records()
		if _, sized := lone.Parts().Vnodes.Sizes()[builtin.Permits]; sized || records > 0 || err != nil {
			s.t.Errorf("it has %d records, and sizes of the service: %t, %v", records, sized, err)
		}
	})
}

func TestNobodyElseReachesTheHome(t *testing.T) {
	onNodes(t, 3, threeAtOnce, func(s *shop) {
		call := wire.Call{Key: []byte(builtin.PermitsKey), Body: []byte(`{"greeting":{"close":true}}`)}
		_, err := s.Node(0).Command(s.t.Context(), builtin.Permits, call)
		s.WantError(err, "not registered")
		_, err = s.Client(client.Config{}).Command(s.t.Context(), builtin.Permits, client.Call{Key: call.Key, Body: call.Body})
		s.WantError(err, "unknown service")
		for route, body := range map[string]string{
			"cluster/remove-service":                `{"service":"` + builtin.Permits + `"}`,
			"cluster/set":                           `{"service":"` + builtin.Permits + `","replicas":1}`,
			"pending/" + builtin.Permits + "/pause": `{}`,
			"pending/" + builtin.Permits + "/drop":  `{"all":true}`,
		} {
			response, text := s.Request(s.Node(0), "POST", "/v1/"+route, body, "Content-Type", "application/json")
			if response.StatusCode < http.StatusBadRequest || !strings.Contains(text, "there is no service") {
				s.t.Errorf("%s: %d %s", route, response.StatusCode, text)
			}
		}
		s.wantStart(time.Second, "k")
	})
}

func TestFirstAndLastLimitLeaveTheClusterHealthy(t *testing.T) {
	onNodes(t, 3, job{}, func(s *shop) {
		s.wantStart(time.Second, "none")
		s.awaitHome(false)
		limited := s.task
		limited.Limit.AtOnce = 1
		for round, task := range []job{limited, s.task, limited, s.task} {
			for i, n := range s.Nodes() {
				s.Restart(n, testcluster.Services(jobs(task, task.By(s.lasting))))
				for key := range 8 {
					s.wantStart(3*time.Second, fmt.Sprint(round, "/", i, "/", key))
				}
				s.wantHealthy()
			}
		}
		s.Join(testcluster.Services(jobs(s.task, s.task.By(s.lasting))))
		s.Settle()
		s.wantHealthy()
	})
}

// Each new keeper counts the lease of a forgotten permit anew, so that would last through the next deploy.
func TestReleaseWithoutTheLimitReturnsThePermitsOfAdoptedTries(t *testing.T) {
	testenv.Slow(t)
	story(t, 3, threeAtOnce, func(s *shop) {
		s.worker(worker.Config{}, s.lasting)
		s.flood("running", 3, order{Args: "20s"})
		s.awaitRunning(3)
		s.task.Limit = typed.Limit{}
		s.deploy(s.task.Remote())
		s.awaitRunning(0)
		time.Sleep(time.Second)
		s.task.Limit = threeAtOnce.Limit
		s.deploy(s.task.Remote())
		s.caller = s.Node(0)
		s.wantStart(10*time.Second, "short")
	})
}

func holdAt(version int) testcluster.Option {
	return func(spec *testcluster.Spec) { spec.Hold = map[string]int{permits.Capability: version} }
}

func TestUpgradeAndRollbackExceedNoLimit(t *testing.T) {
	run := func(s *shop) {
		s.flood("k", 150, order{Args: "4s"})
		for round, version := range []int{permits.RecordsVersion, 1, permits.RecordsVersion} {
			for _, n := range s.Nodes() {
				s.Must(n.Admin().Drain(s.t.Context(), true))
				s.Restart(n, holdAt(version))
				time.Sleep(time.Second)
			}
			s.awaitHome(version == permits.RecordsVersion)
			stored, err := s.Node(0).Admin().(admin.FullNode).StoredWork(s.t.Context())
			if err != nil || stored.Counts[permits.Capability] != int64(version-1) {
				s.t.Errorf("round %d: a rollback would be refused for %v, %v", round, stored.Counts, err)
			}
			time.Sleep(31 * time.Second)
			before := s.calls()
			time.Sleep(8 * time.Second)
			if started := s.calls() - before; started < 5 {
				s.t.Errorf("round %d: %d tries in 8 s", round, started)
			}
			s.wantPeak(3)
			s.wantHealthy()
		}
		runs, _, _ := s.read()
		for _, r := range runs {
			if r.Interrupted > 0 || r.Attempt > 1 {
				s.t.Errorf("a try was repeated: %+v", r)
			}
		}
	}
	t.Run("nodes", func(t *testing.T) { onNodes(t, 3, threeAtOnce, run, holdAt(1)) })
	t.Run("workers", func(t *testing.T) {
		story(t, 3, threeAtOnce, func(s *shop) {
			s.worker(worker.Config{}, s.lasting)
			run(s)
		}, holdAt(1))
	})
}

func TestLongTriesAndSlowRatesOutlastAnUpgradeAndARollback(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{AtOnce: 3, PerSecond: 1.0 / 60}}, func(s *shop) {
		s.worker(worker.Config{}, s.lasting)
		s.flood("k", 20, order{})
		for round, version := range []int{permits.RecordsVersion, 1} {
			s.awaitRunning(round + 1)
			began := time.Now()
			for _, n := range s.Nodes() {
				s.Restart(n, holdAt(version))
				time.Sleep(5 * time.Second)
			}
			s.awaitHome(version == permits.RecordsVersion)
			time.Sleep(time.Until(began.Add(57 * time.Second)))
			s.wantCalls(round + 1)
		}
		s.awaitRunning(3)
		time.Sleep(2 * time.Minute)
		s.wantCalls(3)
	}, holdAt(1))
}

// The leases that the first home has given out may outlast both changes.
func TestSecondUpgradeWaitsForTheLongestLease(t *testing.T) {
	story(t, 3, job{Limit: typed.Limit{AtOnce: 3}, WorkerTimeout: 2 * time.Minute}, func(s *shop) {
		s.worker(worker.Config{}, s.lasting)
		s.wantStart(5*time.Second, "first")
		for _, version := range []int{1, permits.RecordsVersion} {
			for _, n := range s.Nodes() {
				s.Restart(n, holdAt(version))
			}
			s.awaitHome(version == permits.RecordsVersion)
		}
		s.order("second", order{Args: "0s"})
		time.Sleep(time.Minute)
		s.wantCalls(1)
		s.want(2*time.Minute, "second", "ok 0s")
	})
}
