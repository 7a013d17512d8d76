package workflow_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func (s story) sendOrStart(value, args int, want error) {
	s.t.Helper()
	must(s.t, matches(workflow.SendOrStart(s.t.Context(), s.Node(0), "job", number, value, job, args), want))
}

// booksOneSignal notes the sum of its argument and one signal, and then takes a while to end.
func booksOneSignal(w *workflow.Run, n int) (int, error) {
	read, err := readsOne(w, 0)
	if err != nil {
		return 0, err
	}
	return n + read, errors.Join(book(w, "job", n+read), w.After(2*time.Second).Err())
}

func TestSendOrStartLosesNoSignal(t *testing.T) {
	for name, holds := range map[string]map[string]int{"packed": nil, "plain": {"workflow-packed": 0}} {
		t.Run(name, func(t *testing.T) {
			cfg := config(job.By(booksOneSignal))
			cfg.Hold = holds
			ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				s := story{c, t}
				s.startJob(10, nil)
				s.sendOrStart(1, 20, nil) // the run is open
				s.sendOrStart(2, 30, nil) // it is ending
				s.sendOrStart(3, 40, nil)
				s.wantJob(43, nil)
				s.sendOrStart(4, 50, nil) // it has ended
				s.wantJob(54, nil)
				s.do(job.Free, "job")
				s.sendOrStart(5, 60, nil) // there is none
				s.wantJob(65, nil)
				s.wantNotes("job", 11, 32, 43, 54, 65)
				s.wantQuiet()
			})
		})
	}
}

func TestEachUnreadSignalStartsOneSuccessor(t *testing.T) {
	p := newProvider()
	p.recover()
	neverReads := func(w *workflow.Run, n int) (int, error) {
		return 0, errors.Join(workflow.Do(w, pay, n).Err(), w.After(time.Second).Err())
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.sendOrStart(1, 7, nil)
		s.sendOrStart(2, 7, nil)
		s.Skip(time.Minute)
		s.wantJobIs(workflow.Completed)
		p.want(t, "job 7", 3, 3)
		s.wantWarning("has ended without reading a signal")
	}, job.By(neverReads), pay.By(p.onPay))
}

func TestUnreadSignalAfterEachKindOfEnd(t *testing.T) {
	// A run with 0 ignores signals. Any other first pays, and then returns a signal.
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 0 {
			return never.Next(w).Wait()
		}
		if err := workflow.Do(w, pay, n).Err(); err != nil {
			return 0, err
		}
		return readsOne(w, 0)
	}
	for name, tells := range map[string]func(story, *provider){
		"cancel": func(s story, p *provider) {
			p.recover()
			s.do(job.Cancel, "job")
			s.wantJob(5, nil)
		},
		"timeout": func(s story, p *provider) {
			p.recover()
			s.Skip(61 * time.Minute)
			s.wantJob(5, nil)
		},
		"kill": func(s story, p *provider) {
			p.recover()
			s.do(job.Kill, "job")
			s.wantJob(0, workflow.ErrKilled)
			s.wantWarning("has ended without reading a signal")
			s.sendOrStart(6, 7, nil)
			s.wantJob(6, nil)
		},
		"out of tries": func(s story, p *provider) {
			s.do(job.Cancel, "job")
			s.sendOrStart(6, 8, nil)
			s.wantJob(0, ringcore.ErrService)
			s.sendOrStart(9, 9, ringcore.ErrConflict)
			p.recover()
			s.do(job.Retry, "job")
			s.wantJob(6, nil)
			p.want(s.t, "job 8", 1, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProvider()
			tell(t, 1, readsOne, func(_ *testing.T, s story) {
				s.startJob(0, nil)
				s.sendOrStart(5, 7, nil)
				tells(s, p)
			}, timed.By(fn), pay.By(p.onPay))
		})
	}
}

func TestSendOrStartMakesTheChecksOfBothCommands(t *testing.T) {
	open := workflow.Signal[int]{Service: "flows", Name: "open", Public: true}
	tellOfJobs(t, readsOne, func(t *testing.T, s story, _ *provider) {
		ctx, node := t.Context(), s.Node(0)
		ann, bob := ringcoretest.As(node, "ann"), ringcoretest.As(node, "bob")
		must(t, matches(workflow.SendOrStart(ctx, node, "job", inside, 1, job, jobWaits), ringcore.ErrRefused))
		must(t, matches(workflow.SendOrStart(ctx, ann, "job", number, 1, job, jobWaits), ringcore.ErrForbidden))
		for _, unknown := range []workflow.Signal[int]{{Service: "flows", Name: "other"}, {Service: "other", Name: "number"}} {
			must(t, matches(workflow.SendOrStart(ctx, node, "job", unknown, 1, job, jobWaits), ringcore.ErrBadRequest))
		}
		s.wantJob(0, ringcore.ErrNotFound)
		must(t, workflow.SendOrStart(ctx, ann, "job", open, 1, job, jobWaits))
		must(t, matches(workflow.SendOrStart(ctx, bob, "job", open, 1, job, jobWaits), ringcore.ErrConflict))
		must(t, matches(workflow.SendOrStart(ctx, node, "job", number, 1, flow, 0), ringcore.ErrConflict))

		must(t, workflow.SendOrStart(ctx, node, "once", number, 1, flow, 0))
		s.wantResult("once", 1, nil)
		must(t, matches(workflow.SendOrStart(ctx, node, "once", number, 2, flow, 0), ringcore.ErrConflict))
	}, inside, open)
}

func TestSendOrStartOverHTTPTakesAnIdempotencyKey(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		post := func(id, body string, want int) {
			t.Helper()
			url := "http://" + s.Node(0).Info().HTTPAddr + "/v1/services/flows/job.send-or-start/job"
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
			must(t, err)
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("Idempotency-Key", id)
			answer, err := s.HTTPClient().Do(request)
			must(t, err)
			answer.Body.Close()
			if answer.StatusCode != want {
				t.Fatalf("%s: %s, want %d", body, answer.Status, want)
			}
		}
		post("bad", `{"signal": "number", "value": "one", "args": 10}`, http.StatusBadRequest)
		post("bad", `{"value": 1, "args": 10}`, http.StatusBadRequest)
		for range 2 {
			post("first", `{"signal": "number", "value": 1, "args": 10}`, http.StatusOK)
			s.wantJob(11, nil)
		}
		command, request := workflow.SendOrStartCommand(number, 1, job, 10)
		_, err := command.Once("first").Do(t.Context(), s.Node(0), "job", request)
		must(t, err)
		s.wantJob(11, nil)
		s.wantNotes("job", 11)
	}, job.By(booksOneSignal))
}

func TestSendOrStartSurvivesACrashAtEachStep(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	ringcoretest.CrashAtEachStep(t, 3, config(job.By(booksOneSignal)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		for n := 1; n <= 2; n++ {
			command, request := workflow.SendOrStartCommand(number, n, job, 10*n)
			ringcoretest.Eventually(t, "the signal is stored", func() error {
				_, err := command.Once(fmt.Sprint(n)).Do(t.Context(), on, "job", request)
				return err
			})
		}
		last, err := job.Result(t.Context(), on, "job")
		must(t, err)
		if got, err := notes.Do(t.Context(), on, "job", none{}); last != 22 || fmt.Sprint(got) != "[11 22]" {
			t.Errorf("the last run has returned %d, and the ledger is %v, %v", last, got, err)
		}
	})
}
