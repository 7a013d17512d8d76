package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file tests workflow.Request.

var addTo = workflow.Request[int, int]{Service: "flows", Name: "add", Public: true}

// keepsATotal is an entity that adds its requests to a total, and restarts after each. It refuses 0, and ends at -1.
func keepsATotal(w *workflow.Run, total int) (int, error) {
	r, err := addTo.Next(w).Wait()
	switch {
	case err != nil:
		return 0, err
	case r.Args == -1:
		r.Reply(w, total, nil)
		return total, nil
	case r.Args == 0:
		r.Reply(w, 0, errRefused)
		return job.Restart(total)
	}
	if err := workflow.Do(w, double, r.Args).Err(); err != nil {
		return 0, err
	}
	r.Reply(w, total+r.Args, nil)
	return job.Restart(total + r.Args)
}

// asked is a request under way.
type asked struct {
	done   chan struct{}
	result int
	err    error
}

// ask makes a request, and returns once that is stored.
func (s story) ask(q workflow.Request[int, int], n int) *asked {
	a := &asked{done: make(chan struct{})}
	ctx, cancel := context.WithTimeout(s.t.Context(), 48*time.Hour)
	go func() {
		defer close(a.done)
		a.result, a.err = q.Do(ctx, s.Node(0), "job", n)
	}()
	s.t.Cleanup(func() {
		cancel()
		<-a.done
	})
	time.Sleep(100 * time.Millisecond)
	return a
}

func (s story) wantReply(a *asked, want int, wantErr error) {
	s.t.Helper()
	select {
	case <-a.done:
	case <-time.After(time.Minute):
		s.t.Fatal("the caller still waits")
	}
	if a.result != want || !errors.Is(a.err, wantErr) {
		s.t.Fatalf("the reply is %d, %v; want %d, %v", a.result, a.err, want, wantErr)
	}
}

func (s story) wantWaiting(a *asked) {
	s.t.Helper()
	select {
	case <-a.done:
		s.t.Fatalf("the caller has got %d, %v", a.result, a.err)
	case <-time.After(10 * time.Second):
	}
}

func TestEntityServesRequestsThroughItsRestarts(t *testing.T) {
	eachWay(t, job, keepsATotal, func(_ *testing.T, s story) {
		s.wantReply(s.ask(addTo, 1), 0, ringcore.ErrNotFound)
		s.startJob(0, nil)
		slow, refused, next := s.ask(addTo, 3), s.ask(addTo, 0), s.ask(addTo, 4) // the first try for 3 fails
		s.wantReply(slow, 3, nil)
		s.wantReply(refused, 0, errRefused)
		s.wantReply(next, 7, nil)
		s.wantReply(s.ask(addTo, -1), 7, nil)
		s.wantJob(7, nil)
		s.wantReply(s.ask(addTo, 1), 0, ringcore.ErrConflict)
		s.wantQuiet()
	}, addTo)
}

func TestEntityWithRequestsSurvivesACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	declared := job
	declared.Resident = true // CrashAtEachStep tries both ways
	ringcoretest.CrashAtEachStep(t, crashNodes(), config(declared.By(keepsATotal), addTo), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		ringcoretest.Eventually(t, "the run starts", func() error { return job.Start(t.Context(), on, "job", 0) })
		for _, r := range [][2]int{{1, 1}, {4, 5}, {-1, 5}} {
			ringcoretest.Eventually(t, "the request is answered", func() error {
				got, err := addTo.Once(fmt.Sprint(r[0])).Do(t.Context(), on, "job", r[0])
				if err == nil && got != r[1] || errors.Is(err, workflow.ErrNoReply) {
					t.Errorf("%d has got %d, %v", r[0], got, err)
				}
				return err
			})
		}
	})
}

func TestBranchServesRequestsBesideTheWork(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (total int, _ error) {
		branch(w, "server", func() error {
			for {
				r, err := addTo.Next(w).Wait()
				if err != nil {
					return err
				}
				total += r.Args
				r.Reply(w, total, nil)
			}
		})
		err := sleep(w, 60)
		return total, err
	}
	eachWay(t, job, fn, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.wantReply(s.ask(addTo, 2), 2, nil)
		s.wantReply(s.ask(addTo, -2), 0, nil)
		s.wantReply(s.ask(addTo, 5), 5, nil)
		s.wantJob(5, nil)
		s.wantQuiet()
	}, addTo)
}

// readsOneRequest reads a request without replying, and does what a signal says. Its next journal answers all with their arguments.
func readsOneRequest(w *workflow.Run, restarted int) (int, error) {
	for {
		r, err := addTo.Next(w).Wait()
		if err != nil {
			return 0, err
		}
		if restarted == 1 {
			r.Reply(w, r.Args, nil)
			continue
		}
		switch n, err := readsOne(w, 0); {
		case err != nil, n == 0:
			return 0, err
		case n == 1:
			return job.Restart(1)
		case n == 2:
			return 0, errGivenUp
		case n == 3:
			panic("oops")
		}
		paid, err := workflow.Do(w, pay, r.Args).Wait()
		if err != nil {
			return 0, err
		}
		r.Reply(w, paid, nil)
		r.Reply(w, -1, nil) // only the first counts
		restarted = 1
	}
}

func TestEveryCallerGetsAnAnswerHoweverTheRunEnds(t *testing.T) {
	for name, end := range map[string]func(story){
		"completes":         func(s story) { s.signal("job", 0) },
		"fails":             func(s story) { s.signal("job", 2) },
		"runs out of tries": func(s story) { s.signal("job", 4) },
		"is cancelled":      func(s story) { s.do(job.Cancel, "job") },
		"times out":         func(s story) { s.Skip(time.Hour) },
		"is killed":         func(s story) { s.do(job.Kill, "job") },
		"is held and killed": func(s story) {
			s.signal("job", 3)
			s.wantWaiting(s.ask(addTo, 3))
			s.do(job.Kill, "job")
		},
		"is killed and freed": func(s story) {
			s.do(job.Kill, "job")
			s.do(job.Free, "job")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachWay(t, stopping(timed), readsOneRequest, func(t *testing.T, s story) {
				s.startJob(0, nil)
				read, unread := s.ask(addTo, 1), s.ask(addTo, 2)
				s.wantWaiting(read)
				end(s)
				s.wantReply(read, 0, workflow.ErrNoReply)
				s.wantReply(unread, 0, workflow.ErrNoReply)
				if all := strings.Join(s.Warnings(), "\n"); strings.Contains(all, "signal \"add\"") {
					t.Errorf("status warns: %s", all)
				}
			}, addTo, pay.By(newProvider().onPay))
		})
	}
}

func TestPurgeOrRestoreThatRemovesARequestEndsItsWait(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.startJob(0, nil)
		backup := s.Backup()
		ticket := s.post("add/job", "1")
		s.Restore(backup)
		if reply := s.replyTo(ticket); !strings.Contains(reply, "not_found") {
			t.Errorf("after a restore the ticket gives %s", reply)
		}
		waiting := s.ask(addTo, 1)
		s.purge("job")
		s.wantReply(waiting, 0, ringcore.ErrNotFound)
	}, job.By(readsOneRequest), addTo)
}

// After ErrClosed or ErrNotSupported, a caller would think that nothing has happened, and ask another node.
func TestWaitThatEndsAfterTheRequestWasStoredGivesMaybe(t *testing.T) {
	for name, endWait := range map[string]func(story){
		"the node stops":          func(s story) { s.Stop(s.Node(0)) },
		"the declaration is gone": func(s story) { s.deploy(s.Nodes()[1:], job.By(readsOne)) },
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 3, readsOne, func(t *testing.T, s story) {
				s.startJob(0, nil)
				waiting := s.ask(addTo, 1)
				endWait(s)
				s.wantReply(waiting, 0, ringcore.ErrMaybe)
			}, job.By(readsOne), addTo)
		})
	}
}

func TestReplyThatThisReleaseCannotReadIsNoMaybe(t *testing.T) {
	tell(t, 1, keepsATotal, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		s.wantReply(s.ask(addTo.Once("x"), 4), 4, nil)
		changed := workflow.Request[int, []string]{Service: addTo.Service, Name: addTo.Name}
		s.deploy(s.Nodes(), job.By(func(w *workflow.Run, _ int) (int, error) { return 0, changed.Next(w).Err() }), changed)
		s.wantReply(s.ask(addTo.Once("x"), 4), 0, ringcore.ErrService)
	}, job.By(keepsATotal), addTo)
}

func TestRestartAnswersReadRequestsAndKeepsUnreadOnes(t *testing.T) {
	eachWay(t, job, readsOneRequest, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		read, second, third := s.ask(addTo, 1), s.ask(addTo, 2), s.ask(addTo, 3)
		s.signal("job", 1)
		s.wantReply(read, 0, workflow.ErrNoReply)
		s.wantReply(second, 2, nil)
		s.wantReply(third, 3, nil)
	}, addTo)
}

func TestRetryCarriesOutNoUnreadRequestAndMayReplyLate(t *testing.T) {
	p := newProvider()
	eachWay(t, job, readsOneRequest, func(t *testing.T, s story) {
		p.mu.Lock()
		p.up = false
		p.mu.Unlock()
		s.startJob(0, nil)
		read, unread := s.ask(addTo.Once("read"), 7), s.ask(addTo.Once("unread"), 8)
		s.signal("job", 4)
		s.wantReply(read, 0, workflow.ErrNoReply)
		s.wantReply(unread, 0, workflow.ErrNoReply)
		p.recover()
		s.do(job.Retry, "job")
		time.Sleep(time.Second)
		s.wantReply(s.ask(addTo.Once("read"), 7), 7, nil)
		s.wantReply(s.ask(addTo.Once("unread"), 8), 0, workflow.ErrNoReply)
	}, addTo, pay.By(p.onPay))
}

func TestRequestNeverReachesTheNextRun(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		first := s.beginJob(0)
		s.ask(addTo, 1)
		unread := s.ask(addTo.Only(first), 2)
		s.sendOrStart(9, 1, nil)
		s.sendOrStart(9, 1, nil) // the function reads one
		s.do(job.Cancel, "job")
		s.wantReply(unread, 0, workflow.ErrNoReply)
		s.wantReply(s.ask(addTo.Only(first), 3), 0, ringcore.ErrConflict)
		s.wantReply(s.ask(addTo.Only("0123456789abcdef"), 3), 0, ringcore.ErrNotFound)
		s.wantReply(s.ask(addTo.Only(""), 3), 0, ringcore.ErrBadRequest)
		s.wantReply(s.ask(addTo.Only(s.executionOf(job, "job")).Once("named"), 4), 4, nil)
		if steps := s.jobStatus().Steps; len(steps) != 3 {
			s.t.Errorf("the successor has taken %+v", steps)
		}
	}, job.By(readsOneRequest), addTo, pay.By(func(ctx context.Context, _ typed.Run, _ int) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}))
}

func TestRepeatedRequestIsMadeOnce(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		first, again := s.ask(addTo.Once("a"), 3), s.ask(addTo.Once("a"), 3)
		s.wantReply(first, 3, nil)
		s.wantReply(again, 3, nil)
		s.wantReply(s.ask(addTo, -1), 3, nil)
		s.Skip(23 * time.Hour) // the run is gone
		s.wantReply(s.ask(addTo.Once("a"), 3), 3, nil)
		s.wantReply(s.ask(addTo.Once(""), 3), 0, ringcore.ErrBadRequest)
	}, job.By(keepsATotal), addTo)
}

func TestCheckRefusesARequestBeforeAnythingIsStored(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		_, _ = workflow.Update(w, "limit", func(limit *int) (none, error) {
			*limit = 5
			return none{}, nil
		})
		return keepsATotal(w, n)
	}
	checked := addTo.Check(func(tx *ringcore.Tx, n int) error {
		limit, _, err := typed.Records[int]{}.Get(tx, tx.Key())
		tx.Put(tx.Key(), []byte("100"))
		if n > limit {
			return errGivenUp
		}
		return err
	})
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.wantReply(s.ask(addTo, 6), 0, ringcore.ErrNotFound)
		s.startJob(0, nil)
		for range 2 {
			s.wantReply(s.ask(addTo, 6), 0, errGivenUp)
		}
		if status := s.jobStatus(); len(status.Steps) != 2 || len(status.Unread) > 0 {
			t.Errorf("the run is %+v", status)
		}
		s.wantReply(s.ask(addTo, 5), 5, nil)
	}, job.By(fn), checked)
}

func TestRunHasAHundredUnansweredRequestsAtMost(t *testing.T) {
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.startJob(0, nil)
		var all []*asked
		for n := range 100 {
			all = append(all, s.ask(addTo, n))
		}
		s.wantReply(s.ask(addTo, 1), 0, ringcore.ErrRefused)
		s.Resize(16)
		s.signal("job", 1)
		for n := 1; n < len(all); n++ {
			s.wantReply(all[n], n, nil)
		}
		s.wantReply(s.ask(addTo, 1), 1, nil)
	}, job.By(readsOneRequest), addTo)
}

// overHTTP calls a method, and returns the body of the answer.
func (s story) overHTTP(method, path, body string) string {
	address := "http://" + s.Node(0).Info().HTTPAddr + "/v1/services/flows/" + path
	r, err := http.NewRequestWithContext(s.t.Context(), method, address, strings.NewReader(body))
	must(s.t, err)
	answer, err := s.HTTPClient().Do(r)
	must(s.t, err)
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	must(s.t, err)
	return strings.TrimSpace(string(got))
}

func (s story) post(path, body string) string { return s.overHTTP(http.MethodPost, path, body) }

func (s story) replyTo(ticket string) string {
	return s.overHTTP(http.MethodGet, "add.reply/job?args="+url.QueryEscape(ticket), "")
}

func TestRequestOverHTTP(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		execution := s.beginJob(0)
		ticket := s.post("add/job", "3")
		var got []string
		for range 2 {
			got = append(got, s.replyTo(ticket))
			time.Sleep(5 * time.Second)
		}
		got = append(got, s.replyTo(s.post("add.only/job", fmt.Sprintf(`{"execution":%q,"value":0}`, execution))))
		if !regexp.MustCompile(`^{"ticket":"\w{26}"}$`).MatchString(ticket) || got[0] != `{"ended":false}` ||
			got[1] != `{"ended":true,"value":3}` || !strings.Contains(got[2], "zero_refused") {
			t.Errorf("%s has given %q", ticket, got)
		}
		s.Skip(25 * time.Hour)
		for _, ticket := range []string{ticket, "{}", `{"ticket":"` + strings.Repeat("x", 5000) + `"}`} {
			if got := s.replyTo(ticket); !strings.Contains(got, "not_found") {
				t.Errorf("%.40s gives %s", ticket, got)
			}
		}
	}, job.By(keepsATotal), addTo)
}

func TestEndUserReachesOnlyOwnRunsAndTickets(t *testing.T) {
	type ticket struct {
		Ticket string `json:"ticket"`
	}
	hidden := workflow.Request[int, int]{Service: "flows", Name: "hidden"}
	fn := func(w *workflow.Run, _ int) (int, error) {
		for {
			r, _ := addTo.Next(w).Wait()
			paid, err := workflow.Do(w, pay, r.Args).Wait()
			r.Reply(w, paid, err)
		}
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ctx, ann, bob := t.Context(), ringcoretest.As(s.Node(0), "ann"), ringcoretest.As(s.Node(0), "bob")
		begun, err := job.Begin(ctx, ann, "job", 0)
		must(t, err)
		for _, q := range []workflow.Request[int, int]{addTo, addTo.Only(begun.Execution)} {
			_, err = q.Do(ctx, bob, "job", 7)
			must(t, matches(err, ringcore.ErrNotFound))
		}
		_, err = hidden.Do(ctx, ann, "job", 7)
		must(t, matches(err, ringcore.ErrNotSupported))

		_, toAnn := addTo.Do(ctx, ann, "job", 7)
		_, toOperator := addTo.Do(ctx, s.Node(0), "job", 7)
		if strings.Contains(toAnn.Error(), "provider") || !strings.Contains(toOperator.Error(), "provider") {
			t.Errorf("ann gets %q, and an operator %q", toAnn, toOperator)
		}

		outcome := typed.Query[ticket, map[string]any]{Service: "flows", Name: "add.reply"}
		for _, maker := range []typed.Caller{ann, s.Node(0)} {
			made, err := typed.Command[int, ticket]{Service: "flows", Name: "add"}.Do(ctx, maker, "job", 7)
			must(t, err)
			for _, reader := range []typed.Caller{ann, bob} {
				if _, err := outcome.Do(ctx, reader, "job", made); (err == nil) != (reader == maker) {
					t.Errorf("%v reads the ticket of %v: %v", reader, maker, err)
				}
			}
		}
	}, job.By(fn), addTo, hidden, pay.By(newProvider().onPay))
}

func TestSendOrStartRefusesARequestsName(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		err := workflow.SendOrStart(t.Context(), s.Node(0), "job", workflow.Signal[int]{Service: "flows", Name: addTo.Name}, 1, job, 0)
		must(t, matches(err, ringcore.ErrBadRequest))
		s.wantJob(0, ringcore.ErrNotFound)
	}, job.By(keepsATotal), addTo)
}

func TestRequestNeedsItsCapabilityAndItsDeclaration(t *testing.T) {
	cfg := config(job.By(keepsATotal), addTo)
	cfg.Hold = map[string]int{"workflow-executions": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.startJob(0, nil)
		s.wantReply(s.ask(addTo, 1), 0, ringcore.ErrNotSupported)
		s.deploy(s.Nodes(), flow.By(keepsATotal))
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "pass the request to workflow.Service")
	})
	for _, part := range []workflow.Part{addTo.Once("x"), addTo.Only("x").Check(nil)} {
		if err := workflow.Service("flows", part).New(0).(typed.Methods).CheckMethods(); !strings.Contains(fmt.Sprint(err), "without Only and Once") {
			t.Errorf("a copy is declared with %v", err)
		}
	}
}

// Each caller repeats its request until it has an answer. The totals show that none was carried out twice.
func TestRequestsAreAnsweredOnceThroughFaults(t *testing.T) {
	declared := job
	declared.Resident = testenv.Seed(t)%2 == 0
	ringcoretest.Simulate(t, 3, config(declared.By(keepsATotal), addTo), func(t *testing.T, c *ringcoretest.Cluster) {
		story{c, t}.startJob(0, nil)
		on := typed.Client(c.Client(client.Config{}))
		totals := make([]int, 40)
		var callers sync.WaitGroup
		for i := range totals {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Millisecond)
				for began := time.Now(); totals[i] == 0 && time.Since(began) < 5*time.Minute; time.Sleep(time.Second) {
					totals[i], _ = addTo.Once(fmt.Sprint(i)).Do(t.Context(), on, "job", 1)
				}
			})
		}
		c.RandomFaults(20 * time.Second)
		callers.Wait()
		if slices.Sort(totals); !slices.Equal(totals, upTo(41)[1:]) {
			t.Errorf("the callers have got %v", totals)
		}
	})
}
