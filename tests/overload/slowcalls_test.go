package overload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The methods of the service naps take as many milliseconds as their argument says. The query returns the size of what
// the command writes.
const naps = "naps"

var (
	napCommand = typed.Command[int64, int]{Service: naps, Name: "command"}
	napQuery   = typed.Query[int64, int]{Service: naps, Name: "query"}
	napLater   = typed.Command[int64, int]{Service: naps, Name: "later"} // has a message take the time
)

type blindNaps struct{ typed.Methods }

func (blindNaps) Blind([]byte) bool { return true }

type quorumNaps struct{ blindNaps }

func (quorumNaps) Resolve(_ []byte, replies [][]byte) ([]byte, error) { return replies[0], nil }

// napMode is a way to replicate the service.
type napMode struct {
	name     string
	replicas int
	readers  int32 // replicas that answer a query
	vnode    func(typed.Methods) ringcore.Vnode
}

var (
	napsExact  = napMode{"exact", 3, 1, func(m typed.Methods) ringcore.Vnode { return m }}
	napsAlone  = napMode{"one replica", 1, 1, napsExact.vnode}
	napsBlind  = napMode{"leaderless", 3, 1, func(m typed.Methods) ringcore.Vnode { return blindNaps{m} }}
	napsQuorum = napMode{"quorum reads", 3, 2, func(m typed.Methods) ringcore.Vnode { return quorumNaps{blindNaps{m}} }}
)

// sleeper is a cluster of four nodes with that service. Its slow calls are for the key "k".
type sleeper struct {
	*testcluster.Cluster
	napMode
	t        *testing.T
	slowRuns atomic.Int32
	first    *node.Node // the key's first replica
	other    string     // another key of its partition
	ways     []slowWay  // the Go client, HTTP, and each node
}

// slowWay calls a method.
type slowWay func(method, key string, takes, timeout time.Duration) error

func withSleeper(t *testing.T, story func(*testing.T, *sleeper), modes ...napMode) {
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			s := &sleeper{napMode: mode}
			service := testcluster.Service(naps, mode.replicas, mode.vnode(s.methods()))
			testcluster.Simulate(t, 4, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
				s.begin(t, c)
				story(t, s)
			}, testcluster.Services(service))
		})
	}
}

func (s *sleeper) methods() typed.Methods {
	nap := func(ms int64) {
		if ms > 0 {
			s.slowRuns.Add(1)
		}
		time.Sleep(time.Duration(ms) * time.Millisecond)
	}
	return typed.Methods{
		napCommand.By(func(tx *ringcore.Tx, ms int64) (int, error) {
			nap(ms)
			tx.Put(tx.Key(), []byte("x"))
			return 0, nil
		}),
		napQuery.By(func(tx *ringcore.Tx, ms int64) (int, error) {
			nap(ms)
			value, _ := tx.Get(tx.Key())
			return len(value), nil
		}),
		napLater.By(func(tx *ringcore.Tx, ms int64) (int, error) { return 0, napCommand.Send(tx, "k", ms) }),
	}
}

func (s *sleeper) begin(t *testing.T, c *testcluster.Cluster) {
	s.t = t
	s.Cluster = c
	c.AwaitHealthy()
	r := c.Node(0).Parts().Meta.Ring()
	p := r.Locate("", []byte("k"))
	for i := 0; s.other == ""; i++ {
		if key := testcluster.Key(i); r.Locate("", []byte(key)) == p {
			s.other = key
		}
	}
	s.ways = []slowWay{s.through(typed.Client(c.Client(client.Config{Timeout: time.Minute}))), s.overHTTP}
	for _, n := range c.Nodes() {
		s.ways = append(s.ways, s.through(n))
	}
	s.first = c.Named(c.Node(0).Parts().Meta.State().NameOf(r.Assignments[p].Replicas[0].Node))
	c.Must(s.ways[0]("command", s.other, 0, time.Minute))
	time.Sleep(4 * time.Second) // the first replica has taken over
}

func (s *sleeper) through(caller typed.Caller) slowWay {
	return func(method, key string, takes, timeout time.Duration) (err error) {
		ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
		defer cancel()
		if method == napQuery.Name {
			_, err = napQuery.Do(ctx, caller, key, takes.Milliseconds())
		} else {
			_, err = typed.Command[int64, int]{Service: naps, Name: method}.Do(ctx, caller, key, takes.Milliseconds())
		}
		return err
	}
}

func (s *sleeper) overHTTP(method, key string, takes, timeout time.Duration) error {
	path := fmt.Sprintf("/v1/services/%s/%s/%s?timeout=%s", naps, method, key, timeout)
	res, body := s.Request(s.Others(s.first)[0], "POST", path, fmt.Sprint(takes.Milliseconds()), "Content-Type", "application/json")
	if res.StatusCode != http.StatusOK {
		return errors.New(body)
	}
	return nil
}

// wantRuns checks how often slow handlers have run since the last check.
func (s *sleeper) wantRuns(what string, want int32) {
	s.t.Helper()
	if runs := s.slowRuns.Swap(0); runs != want {
		s.t.Errorf("%s has run %d times, want %d", what, runs, want)
	}
}

// wantAdvice checks the error of a call that was too slow.
func (s *sleeper) wantAdvice(what string, err error) {
	s.t.Helper()
	if testcluster.Mentions(fmt.Sprint(err), "task") != nil || errors.Is(err, client.ErrMaybe) {
		s.t.Errorf("%s has ended with: %v", what, err)
	}
}

// callOther calls the other key in all ways for some time. No call may fail.
func (s *sleeper) callOther(lasts time.Duration) {
	const every = 200 * time.Millisecond
	var callers sync.WaitGroup
	defer callers.Wait()
	for i := range int(lasts / every) {
		time.Sleep(every)
		way := i % len(s.ways)
		method := []string{"command", "query"}[i/len(s.ways)%2]
		callers.Go(func() {
			if err := s.ways[way](method, s.other, 0, 5*time.Second); err != nil {
				s.t.Errorf("way %d, a %s of another key after %v: %v", way, method, time.Duration(i+1)*every, err)
			}
		})
	}
}

func (s *sleeper) elections() (sum int64) {
	for _, n := range s.Nodes() {
		_, counts := n.Parts().Vnodes.Groups()
		sum += counts.Elections
	}
	return sum
}

func TestSlowCallRunsOnce(t *testing.T) {
	withSleeper(t, func(_ *testing.T, s *sleeper) {
		for i, call := range s.ways {
			s.Must(call("query", "k", 700*time.Millisecond, 1200*time.Millisecond))
			s.wantRuns(fmt.Sprint("the query of way ", i), s.readers)
			s.Must(call("command", "k", 700*time.Millisecond, 1200*time.Millisecond))
			s.wantRuns(fmt.Sprint("the command of way ", i), 1)
		}
	}, napsExact, napsAlone, napsBlind, napsQuorum)
}

func TestCallThatOutlastsItsDeadlineSaysToUseATask(t *testing.T) {
	withSleeper(t, func(t *testing.T, s *sleeper) {
		for i, call := range s.ways {
			for method, runs := range map[string]int32{"query": s.readers, "command": 1} {
				what := fmt.Sprintf("the %s of way %d", method, i)
				s.wantAdvice(what, call(method, "k", 800*time.Millisecond, 600*time.Millisecond))
				time.Sleep(500 * time.Millisecond)
				s.wantRuns(what, runs)
			}
		}
		if size, err := napQuery.Do(t.Context(), s.first, "k", 0); size != 0 || err != nil {
			t.Errorf("the commands have written %d bytes: %v", size, err)
		}
	}, napsExact, napsAlone, napsBlind, napsQuorum)
}

// The leader gives way to the other keys, and takes the lead back when the handler has returned.
func TestCommandThatBlocksItsLeaderRunsOnce(t *testing.T) {
	withSleeper(t, func(t *testing.T, s *sleeper) {
		for i, call := range s.ways {
			what := fmt.Sprint("the command of way ", i)
			before := s.elections()
			var slow sync.WaitGroup
			slow.Go(func() { s.wantAdvice(what, call("command", "k", 6*time.Second, time.Minute)) })
			time.Sleep(2 * time.Second)
			s.callOther(6 * time.Second)
			slow.Wait()
			s.wantRuns(what, 1)
			if elections := s.elections() - before; elections > 2 {
				t.Errorf("%s has caused %d elections", what, elections)
			}
		}
		if size, err := napQuery.Do(t.Context(), s.first, "k", 0); size != 0 || err != nil {
			t.Errorf("the commands have written %d bytes: %v", size, err)
		}
	}, napsExact)
}

func TestOtherKeysLeaveAReplicaThatHangs(t *testing.T) {
	withSleeper(t, func(_ *testing.T, s *sleeper) {
		var hung sync.WaitGroup
		hung.Go(func() { s.wantAdvice("the command", s.ways[0]("command", "k", 15*time.Second, 10*time.Second)) })
		time.Sleep(1500 * time.Millisecond) // an earlier call's 5 s may end before the leader gives way
		s.callOther(16 * time.Second)
		hung.Wait()
		s.wantRuns("the command", 1)
	}, napsExact, napsQuorum)
}

func TestSlowCommandFailsNoCallOfAnotherKey(t *testing.T) {
	story := func(method string) func(*testing.T, *sleeper) {
		return func(t *testing.T, s *sleeper) {
			before := s.elections()
			var others sync.WaitGroup
			others.Go(func() { s.callOther(6 * time.Second) })
			time.Sleep(190 * time.Millisecond) // the first of those waits for nearly all of the command
			err := s.ways[0](method, "k", 4500*time.Millisecond, 5*time.Second)
			others.Wait()
			s.wantRuns("the command", 1)
			if elections := s.elections() - before; elections > 0 || err != nil {
				t.Errorf("%d elections: %v", elections, err)
			}
		}
	}
	withSleeper(t, story("command"), napsExact, napsAlone, napsQuorum)
	t.Run("as a message", func(t *testing.T) { withSleeper(t, story("later"), napsExact) })
}

// The preferred replica returns while slow commands run back to back.
func TestLeaderHandsOverBetweenSlowCommands(t *testing.T) {
	const commands = 16
	withSleeper(t, func(t *testing.T, s *sleeper) {
		call := s.through(s.Others(s.first)[0])
		s.Stop(s.first)
		var callers sync.WaitGroup
		for range commands {
			callers.Go(func() {
				if err := call("command", "k", 700*time.Millisecond, time.Minute); err != nil {
					t.Error(err)
				}
			})
		}
		first := s.Restart(s.first)
		time.Sleep(8 * time.Second)
		if s.LeaderOf(naps, "", "k") != first {
			t.Error("the preferred replica does not lead")
		}
		callers.Wait()
		s.wantRuns("the handler", commands)
	}, napsExact)
}

// Queries wait for a slow handler, but not for a node that has failed.
func TestQueriesLeaveAFailedNode(t *testing.T) {
	for name, fail := range map[string]func(*sleeper){
		"frozen":  func(s *sleeper) { s.Pause(s.first) },
		"cut off": func(s *sleeper) { s.Isolate(s.first) },
	} {
		t.Run(name, func(t *testing.T) {
			withSleeper(t, func(t *testing.T, s *sleeper) {
				limit := map[string]time.Duration{napsExact.name: 2 * time.Second, napsQuorum.name: 400 * time.Millisecond}[s.name]
				ways := []slowWay{s.ways[0]}
				for _, n := range s.Others(s.first) {
					ways = append(ways, s.through(n))
				}
				for i := range 32 { // connects the client to all nodes
					s.Must(ways[0]("query", testcluster.Key(i), 0, time.Minute))
				}
				fail(s)
				var callers sync.WaitGroup
				for i, call := range ways {
					callers.Go(func() {
						var longest, total time.Duration
						for range 40 {
							began := time.Now()
							if err := call("query", "k", 0, 5*time.Second); err != nil {
								t.Error(err)
							}
							longest = max(longest, time.Since(began))
							total += time.Since(began)
							time.Sleep(100 * time.Millisecond)
						}
						t.Logf("way %d: the longest query took %v, and all %v", i, longest, total)
						if longest > limit {
							t.Errorf("way %d: that is over %v", i, limit)
						}
					})
				}
				callers.Wait()
				s.Recover()
			}, napsExact, napsQuorum)
		})
	}
}

// callBlind is the command as one that a Go client may repeat.
func (s *sleeper) callBlind(on typed.Caller, takes, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	command := napCommand
	command.Blind = true
	_, err := command.Do(ctx, on, "k", takes.Milliseconds())
	return err
}

// The shorter timeouts end before the node is found to be silent.
func TestBlindCommandsLeaveAFrozenNode(t *testing.T) {
	withSleeper(t, func(t *testing.T, s *sleeper) {
		ways := []typed.Caller{typed.Client(s.Client(client.Config{}))}
		s.wantAdvice("a slow one", s.callBlind(ways[0], 800*time.Millisecond, 600*time.Millisecond))
		time.Sleep(time.Second)
		s.wantRuns("a slow one", 1)
		for _, n := range s.Others(s.first) {
			ways = append(ways, n)
		}
		s.Pause(s.first)
		var callers sync.WaitGroup
		for i, on := range ways {
			for _, ms := range []time.Duration{500, 900, 1500} {
				callers.Go(func() {
					if err := s.callBlind(on, 0, ms*time.Millisecond); err != nil {
						t.Errorf("way %d, with %d ms: %v", i, ms, err)
					}
				})
				time.Sleep(10 * time.Millisecond)
			}
		}
		callers.Wait()
		s.Recover()
	}, napsBlind)
}
