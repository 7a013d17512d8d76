package workers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// These stories are about reports that share a request, and about sequels: tries that come with the answer to a report.

// chain runs one task for each queue in its arguments.
var chain = workflow.Workflow[[]string, none]{Service: service, Name: "chain"}

func chains(t *testing.T, task job, run func(s *shop)) {
	task.Service, task.Name = service, "job"
	svc := workflow.Service(service, task.Remote(), chain.By(func(w *workflow.Run, queues []string) (none, error) {
		for i, queue := range queues {
			if err := workflow.Do(w, task.Queue(queue), fmt.Sprint(i)).Err(); err != nil {
				return none{}, err
			}
		}
		return none{}, nil
	}))
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{svc}}, func(t *testing.T, c *testcluster.Cluster) {
		run(&shop{Cluster: c, t: t, task: task, caller: typed.Client(c.Client(client.Config{}))})
	})
}

// startChains starts n runs of so many tasks without a queue.
func (s *shop) startChains(prefix string, n, steps int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
		s.startChain(keys[i], make([]string, steps)...)
	}
	return keys
}

func (s *shop) startChain(key string, queues ...string) {
	testcluster.Eventually(s.t, "the start", func() error { return chain.Start(s.t.Context(), s.caller, key, queues) })
}

func (s *shop) awaitChains(limit time.Duration, keys ...string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	for _, key := range keys {
		if _, err := chain.Result(ctx, s.caller, key); err != nil {
			s.t.Errorf("the run %s: %v", key, err)
		}
	}
}

// finish reports a success with next, and returns the sequel; nil if there is none.
func (s *shop) finish(handle string) *work.Try {
	s.t.Helper()
	var answer work.Rulings
	text := s.post("jobs/report", fmt.Sprintf(`{"handle":%q,"result":"","next":true,"tasks":["job"],"queues":["near"]}`, handle), 200, `"done"`)
	s.Must(json.Unmarshal([]byte(text), &answer))
	return answer.Next
}

func TestRepeatedReportGetsTheSameSequel(t *testing.T) {
	chains(t, job{AtMostOnce: true}, func(s *shop) {
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"queues":["near"],"free":0}`, 204)
		s.startChain("k", "", "near", "")
		first := s.next(1)
		second, again := s.finish(first), s.finish(first)
		if second == nil || again == nil || again.Handle != second.Handle || string(second.Args) != `"1"` || second.Queue != "near" {
			s.t.Fatalf("the sequels are %+v and %+v", second, again)
		}
		third := s.finish(second.Handle)
		s.report(second.Handle, `,"result":""`, 200, `"done"`) // that gives it back
		s.report(third.Handle, "", 200)
		if last := s.finish(s.next(1)); last != nil {
			s.t.Errorf("the last task has the sequel %+v", last)
		}
		s.awaitChains(time.Second, "k")
	})
}

func TestLateRepeatDoesNotGiveASequelBack(t *testing.T) {
	chains(t, job{AtMostOnce: true}, func(s *shop) {
		s.startChain("k", "", "")
		first := s.next(1)
		second := s.finish(first) // the worker runs it, and is cut off
		time.Sleep(work.Lease + time.Second)
		if again := s.finish(first); again == nil || again.Handle != second.Handle || again.LeaseMS != 0 {
			s.t.Errorf("the repeat has the sequel %+v", again)
		}
		s.post("jobs/poll", `{"worker":"v","tasks":["job"]}`, 204)
	})
}

func TestSequelObeysWhatAPollObeys(t *testing.T) {
	for name, c := range map[string]struct {
		task   job
		queue  string
		before func(s *shop)
	}{
		"another queue": {queue: "far", before: func(s *shop) { s.post("jobs/poll", `{"worker":"v","tasks":["job"],"queues":["far"],"free":0}`, 204) }},
		"a limit":       {task: job{Limit: typed.Limit{AtOnce: 5}}, before: func(*shop) {}},
		"a Within":      {task: job{}.With(typed.TaskOptions{Within: time.Hour}), before: func(*shop) {}},
		"a pause":       {before: func(s *shop) { s.operate("pause", "") }},
		"tasks that wait": {before: func(s *shop) {
			s.startChains("other", 24, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			chains(t, c.task, func(s *shop) {
				s.startChain("k", "", c.queue)
				first := s.next(1)
				c.before(s)
				time.Sleep(time.Second)
				if next := s.finish(first); next != nil {
					s.t.Errorf("it has the sequel %+v", next)
				}
			})
		})
	}
}

func TestSharedReportsByHand(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		var handles []string
		for i := range 6 {
			handles = append(handles, s.fetch(fmt.Sprint("k", i)))
		}
		s.report(handles[5], `,"result":"k5"`, 200, `"done"`)
		var more []string
		for i := 1; i < 6; i++ {
			more = append(more, fmt.Sprintf(`{"handle":%q,"result":"k%d"}`, handles[i], i))
		}
		const done = `{"verdict":"done"},`
		s.report(handles[0], `,"more":[`+strings.Join(more, ",")+`]`, 200,
			`{"verdict":"run","lease_ms":20000,"more":[`+strings.Repeat(done, 4)+`{"verdict":"again"}]}`)
		s.wantDone(time.Second, []string{"k1", "k2", "k3", "k4", "k5"})

		s.report(handles[0], `,"next":true,"tasks":["job"]`, 400, "only with a result")
		s.report(handles[0], `,"result":"","next":true`, 400, "0 tasks")
		s.report(handles[0], `,"more":[{"handle":"nonsense"}]`, 400, "handle")
		s.report(handles[0], `,"more":[`+strings.Repeat(more[0]+",", work.MaxReports-1)+more[0]+`]`, 400, "at most 128")
		s.report(handles[0], "", 200, `"run"`)
	})
}

// counter is a proxy that counts the requests of each route.
type counter struct{ polls, reports atomic.Int64 }

func (c *counter) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if path.Base(r.URL.Path) == "poll" {
		c.polls.Add(1)
	} else {
		c.reports.Add(1)
	}
	return next.RoundTrip(r)
}

func TestRunsShareReportsAndNeedNoPolls(t *testing.T) {
	chains(t, job{AtMostOnce: true}, func(s *shop) {
		const runs, steps = 12, 20
		keys := s.startChains("k", runs, steps)
		var sent counter
		simworker.StartBehind(s.Cluster, sent.pass, worker.Config{}, s.task.By(s.takes(0)))
		s.awaitChains(10*time.Second, keys...)
		s.wantCalls(runs * steps)
		if polls, reports := sent.polls.Load(), sent.reports.Load(); polls > runs+2 || reports > runs*steps/2 {
			s.t.Errorf("%d tries have needed %d polls and %d reports", runs*steps, polls, reports)
		}
	})
}

func TestSequelsKeepWithinTheSlots(t *testing.T) {
	chains(t, job{}, func(s *shop) {
		s.worker(worker.Config{Slots: 3}, s.takes(10*time.Millisecond))
		s.startChain("long", make([]string, 400)...)
		s.awaitChains(3*time.Second, s.startChains("k", 10, 5)...)
		if _, _, peak := s.read(); peak != 3 {
			s.t.Errorf("%d functions have run at once in 3 slots", peak)
		}
	})
}

func TestSequelIsNotLostOnItsWay(t *testing.T) {
	errLost := errors.New("lost")
	for name, spoil := range map[string]simworker.Proxy{
		"the answer is lost": func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if response, err := next.RoundTrip(r); err == nil {
				_ = response.Body.Close()
			}
			return nil, errLost
		},
		"the node falls silent": func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
			if response, err := next.RoundTrip(r); err == nil {
				_ = response.Body.Close()
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		},
		"a node of release 9": answers(400, `{"type":"urn:ringcore:problem:bad_request","code":"bad_request","detail":"there is no field \"next\""}`),
	} {
		t.Run(name, func(t *testing.T) {
			chains(t, job{AtMostOnce: true}, func(s *shop) {
				var spoiled atomic.Int64
				proxy := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
					if strings.Contains(peek(r), `"next"`) {
						spoiled.Add(1)
						return spoil(r, next)
					}
					return next.RoundTrip(r)
				}
				simworker.StartBehind(s.Cluster, proxy, worker.Config{}, s.task.By(s.takes(0)))
				s.awaitChains(20*time.Second, s.startChains("k", 4, 3)...)
				s.wantCalls(12)
				if spoiled.Load() == 0 {
					s.t.Error("no report has asked for a sequel")
				}
			})
		})
	}
}

func TestPlannedWorkCostsNoSequel(t *testing.T) {
	for name, event := range map[string]func(s *shop, w *testcluster.Worker){
		"a deploy of the nodes": func(s *shop, _ *testcluster.Worker) { s.hold() },
		"a move":                func(s *shop, _ *testcluster.Worker) { s.Join(); s.Settle() },
		"a resize":              func(s *shop, _ *testcluster.Worker) { s.Resize(16) },
		"a deploy of the worker": func(_ *shop, w *testcluster.Worker) {
			for range 5 {
				w.Restart()
				time.Sleep(103 * time.Millisecond)
			}
		},
		"pauses": func(s *shop, _ *testcluster.Worker) {
			for range 5 {
				s.operate("pause", "")
				s.operate("resume", "")
				time.Sleep(303 * time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			chains(t, job{AtMostOnce: true}, func(s *shop) {
				const steps = 10
				w := s.worker(worker.Config{}, s.takes(20*time.Millisecond))
				var callers sync.WaitGroup
				var ended atomic.Bool
				var runs atomic.Int64
				for range 6 {
					callers.Go(func() {
						for !ended.Load() && !s.t.Failed() {
							s.awaitChains(time.Minute, s.startChains(fmt.Sprint(runs.Add(1), "-"), 1, steps)...)
						}
					})
				}
				time.Sleep(time.Second)
				event(s, w)
				ended.Store(true)
				callers.Wait()
				s.wantCalls(steps * int(runs.Load()))
			})
		})
	}
}

// A node fails at each moment between a report and its answer. Only the loss of the leader may cost the sequel.
func TestNodeFailsDuringAReportWithASequel(t *testing.T) {
	const moments, steps = 4, 6
	for name, fail := range map[string]func(s *shop, n *node.Node){
		"it dies": (*shop).Kill,
		"it is frozen": func(s *shop, n *node.Node) {
			s.Pause(n)
			time.Sleep(work.LossTime + 10*time.Second)
			s.Resume(n)
		},
	} {
		for i := range 3 * moments {
			victim, moment := i/moments, time.Duration(i%moments)
			t.Run(fmt.Sprintf("%s/node %d/moment %d", name, victim, moment), func(t *testing.T) {
				chains(t, job{AtMostOnce: true}, func(s *shop) {
					leaderFails := s.SettledLeaderOf(service, "", "k") == s.Node(victim)
					took := make(chan time.Duration, 1) // a report that was answered
					proxy := func(r *http.Request, next http.RoundTripper) (*http.Response, error) {
						began := time.Now()
						offers := strings.Contains(peek(r), `"next"`)
						response, err := next.RoundTrip(r)
						if offers && len(took) == 0 {
							took <- time.Since(began)
						}
						return response, err
					}
					simworker.StartBehind(s.Cluster, proxy, worker.Config{}, s.task.By(s.takes(time.Millisecond)))
					s.startChain("k", make([]string, steps)...)
					time.Sleep(time.Millisecond + <-took*moment/(moments-1))
					fail(s, s.Node(victim))
					ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
					defer cancel()
					_, err := chain.Result(ctx, s.caller, "k")
					runs, _, _ := s.read()
					ids := make(map[string]bool)
					for _, run := range runs {
						ids[run.ID] = true
					}
					s.wantCalls(len(ids))
					if !errors.Is(err, typed.ErrMayHaveRun) || !leaderFails {
						s.Must(err)
						s.wantCalls(steps)
					}
				})
			})
		}
	}
}
