package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// beginJob returns the execution of a new run under the key "job".
func (s story) beginJob(n int) string {
	s.t.Helper()
	begun, err := job.Begin(s.t.Context(), s.Node(0), "job", n)
	if err != nil || begun.Joined || len(begun.Execution) != 16 {
		s.t.Fatalf("Begin has returned %+v, %v", begun, err)
	}
	return begun.Execution
}

// endedJob is beginJob, but returns when the run has ended.
func (s story) endedJob(n int) string {
	s.t.Helper()
	execution := s.beginJob(n)
	_, _ = job.Result(s.t.Context(), s.Node(0), "job")
	return execution
}

func (s story) executionOf(f workflow.Workflow[int, int], key string) string {
	s.t.Helper()
	status, err := f.Status().Do(s.t.Context(), s.Node(0), key, none{})
	must(s.t, err)
	return status.Execution
}

func (s story) wantJobOf(execution string, want int, wantErr error) {
	s.t.Helper()
	if got, err := job.Only(execution).Result(s.t.Context(), s.Node(0), "job"); got != want || !errors.Is(err, wantErr) {
		s.t.Fatalf("the execution %s has ended with %d, %v; want %d, %v", execution, got, err, want, wantErr)
	}
}

func TestEachCallerGetsTheResultOfItsOwnRun(t *testing.T) {
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		first := s.endedJob(7)
		second := s.beginJob(jobWaits)
		s.wantJobOf(first, 7, nil)

		waited := make(chan int)
		go func() {
			n, _ := job.Only(second).Result(t.Context(), s.Node(0), "job")
			waited <- n
		}()
		if again, err := job.Begin(t.Context(), s.Node(0), "job", jobWaits); again != (workflow.Begun{Execution: second, Joined: true}) {
			t.Errorf("a second Begin has returned %+v, %v", again, err)
		}
		_, err := job.Begin(t.Context(), s.Node(0), "job", 9)
		must(t, matches(err, ringcore.ErrConflict))
		time.Sleep(time.Second)
		must(t, number.Only(second).Send(t.Context(), s.Node(0), "job", 8))
		s.wantJobOf(s.beginJob(9), 9, nil)
		if n := <-waited; n != 8 {
			t.Errorf("the second caller has got %d", n)
		}
		s.wantQuiet()
	})
}

func TestApprovalForADeletedRunApprovesNoOther(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.start("a", 1)
		approval := number.Only(s.executionOf(flow, "a"))
		s.do(flow.Cancel, "a")
		s.Skip(2 * flow.Keep)
		must(t, matches(approval.Send(t.Context(), s.Node(0), "a", 1), ringcore.ErrNotFound))
		s.start("a", 2)
		must(t, matches(approval.Send(t.Context(), s.Node(0), "a", 1), ringcore.ErrNotFound))
		s.signal("a", 2)
		s.wantResult("a", 2, nil)
	})
}

// namedCalls are all calls of job that can name a run, except Free.
func namedCalls(execution string) map[string]repair {
	f := job.Only(execution)
	return map[string]repair{
		"cancel": f.Cancel, "kill": f.Kill, "retry": f.Retry, "afresh": f.RetryAfresh, "skip": f.SkipUndo,
		"signal": func(ctx context.Context, on typed.Caller, key string) error {
			return number.Only(execution).Send(ctx, on, key, 1)
		},
		"read result": func(ctx context.Context, on typed.Caller, key string) error {
			_, err := f.Result(ctx, on, key)
			return err
		},
		"read status": func(ctx context.Context, on typed.Caller, key string) error {
			_, err := f.Status().Do(ctx, on, key, none{})
			return err
		},
		"read past": func(ctx context.Context, on typed.Caller, key string) error {
			_, err := f.Past().Do(ctx, on, key, none{})
			return err
		},
	}
}

func TestNamedCallActsOnNoOtherRun(t *testing.T) {
	for state, n := range map[workflow.State]int{workflow.Running: jobWaits, workflow.Failed: jobBreaks} {
		tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
			past := s.endedJob(7)
			present := s.beginJob(n)
			for execution, want := range map[string]error{
				past: ringcore.ErrConflict, "0123456789abcdef": ringcore.ErrNotFound, "": ringcore.ErrBadRequest,
				strings.Repeat(`"`, 1<<20): ringcore.ErrNotFound,
			} {
				for name, call := range namedCalls(execution) {
					wantErr := want
					if execution == past && strings.HasPrefix(name, "read") {
						wantErr = nil
					}
					if err := call(t.Context(), s.Node(0), "job"); !errors.Is(err, wantErr) {
						t.Errorf("%s of %.20q has returned %v, want %v", name, execution, err, wantErr)
					}
				}
			}
			s.do(job.Only(past).Free, "job")
			must(t, matches(job.Only(past).Free(t.Context(), s.Node(0), "job"), ringcore.ErrNotFound))
			status, err := job.Only(present).Status().Do(t.Context(), s.Node(0), "job", none{})
			if status.State != state || status.Cancels+status.Retries+len(status.Unread) != 0 {
				t.Errorf("the present run is %+v, %v", status, err)
			}
			_, err = flow.Only(present).Result(t.Context(), s.Node(0), "job")
			must(t, matches(err, ringcore.ErrNotFound))
		})
	}
}

func TestStartsRefuseANamedCopy(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) { return workflow.Child(w, job.Only("a"), "job", 7).Wait() }
	tellOfJobs(t, fn, func(t *testing.T, s story, _ *provider) {
		ctx, on := t.Context(), s.Node(0)
		_, err := job.Only("a").Begin(ctx, on, "job", 7)
		for _, err := range []error{
			err, job.Only("a").Start(ctx, on, "job", 7), job.Only("").Start(ctx, on, "job", 7),
			workflow.SendOrStart(ctx, on, "job", number.Only("a"), 1, job, 7), workflow.SendOrStart(ctx, on, "job", number, 1, job.Only("a"), 7),
		} {
			if !errors.Is(err, ringcore.ErrBadRequest) || !strings.Contains(err.Error(), "without Only") {
				t.Errorf("a start has returned %v", err)
			}
		}
		s.start("parent", 0)
		s.awaitState("parent", workflow.Held, "without Only")
		s.wantJob(0, ringcore.ErrNotFound)
	})
	for _, part := range []workflow.Part{job.Only("a").By(onJob), job.Only("a").On(daily, nil), number.Only("a")} {
		err := workflow.Service("flows", part).New(0).(typed.Methods).CheckMethods()
		if !strings.Contains(fmt.Sprint(err), "without Only") {
			t.Errorf("a service with a named copy has got %v", err)
		}
	}
}

func TestServiceKeepsItsOwnMethodWithTheNameOfANewOne(t *testing.T) {
	own := typed.Command[none, string]{Service: "flows", Name: "flow.begin"}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		if reply, err := own.Do(t.Context(), s.Node(0), "a", none{}); reply != "own" {
			t.Errorf("got %q, %v", reply, err)
		}
	}, own.By(func(*ringcore.Tx, none) (string, error) { return "own", nil }))
}

func TestExecutionLastsThroughRestartsAndRetries(t *testing.T) {
	for name, holds := range map[string]map[string]int{"packed": nil, "plain": {"workflow-packed": 0}} {
		t.Run(name, func(t *testing.T) {
			long := workflow.Workflow[string, int]{Service: "flows", Name: "long"}
			var seen []string
			cfg := config(long.By(func(w *workflow.Run, text string) (int, error) {
				seen = append(seen, w.Execution())
				if n, _ := readsOne(w, 0); n == 0 {
					return long.Restart(text + text)
				}
				return 0, errGivenUp
			}))
			cfg.Hold = holds
			ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				s := story{c, t}
				begun, err := long.Begin(t.Context(), s.Node(0), "a", strings.Repeat("x", 800)) // its origin moves apart
				must(t, err)
				s.signal("a", 0)
				s.signal("a", 1)
				_, err = long.Only(begun.Execution).Result(t.Context(), s.Node(0), "a")
				must(t, matches(err, errGivenUp))
				s.do(long.Only(begun.Execution).RetryAfresh, "a")
				listed, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{})
				must(t, err)
				for _, execution := range append(seen, listed[0].Value.Execution) {
					if execution != begun.Execution {
						t.Errorf("the run has had the executions %s and %s", begun.Execution, execution)
					}
				}
			})
		})
	}
}

// A named event may make the run catch up, and so end it. The successor that then begins is not the run that was named.
func TestNamedEventDoesNotReachTheSuccessorThatItCausesToStart(t *testing.T) {
	waits := func(w *workflow.Run, _ int) (int, error) { return never.Next(w).Wait() }
	for _, name := range []string{"cancel", "signal"} {
		tell(t, 1, readsOne, func(t *testing.T, s story) {
			first := s.beginJob(1)
			s.sendOrStart(1, 2, nil)
			s.pause(true)
			s.Skip(2 * timed.Timeout)
			must(t, matches(namedCalls(first)[name](t.Context(), s.Node(0), "job"), ringcore.ErrConflict))
			s.pause(false)
			s.wantJobOf(first, 0, workflow.ErrTimeout)
			status, err := job.Status().Do(t.Context(), s.Node(0), "job", none{})
			if status.Execution == first || status.Cancels != 0 || status.Unread["number"] != 1 {
				t.Errorf("after a %s, the successor is %+v, %v", name, status, err)
			}
		}, timed.By(waits))
	}
}

func TestNamedTimerLeavesTheNextRunAlone(t *testing.T) {
	remind := typed.Command[string, none]{Service: "flows", Name: "remind"}
	onRemind := func(tx *ringcore.Tx, execution string) (none, error) {
		return none{}, errors.Join(
			number.Only(execution).Command().At(tx, "signal", tx.Now().Add(time.Minute), 5),
			job.Only(execution).CancelCommand().At(tx, "cancel", tx.Now().Add(2*time.Minute), none{}))
	}
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		setTimers := func(execution string) {
			_, err := remind.Do(t.Context(), s.Node(0), "job", execution)
			must(t, err)
		}
		setTimers(s.endedJob(7))
		second := s.beginJob(jobWaits)
		s.Skip(3 * time.Minute)
		s.wantJobIs(workflow.Running)
		s.wantWarning("the run that it names has ended or is gone")
		setTimers(second)
		s.Skip(3 * time.Minute)
		s.wantJobOf(second, 5, nil)
		if parked := s.calls(admin.DeferredQuery{Parked: true, Limit: 10}).Calls; len(parked) > 0 {
			t.Errorf("parked: %+v", parked)
		}
	}, remind.By(onRemind))
}

func TestSandboxShowsTheMessagesForOneExecution(t *testing.T) {
	approve := typed.Command[string, none]{Service: "desk", Name: "approve"}
	desk := typed.Service("desk", approve.By(func(tx *ringcore.Tx, execution string) (none, error) {
		return none{}, number.Only(execution).Command().Send(tx, "job", len(execution))
	}))
	box := ringcoretest.NewSandbox(t, ringcore.Config{Services: []ringcore.Service{desk}})
	for _, execution := range []string{"a", "bb"} {
		_, err := approve.Do(t.Context(), box, "ann", execution)
		must(t, err)
	}
	if sent := ringcoretest.Sent(box, number.Only("bb").Command()); len(sent) != 1 || sent[0].Args != 2 {
		t.Errorf("sent: %+v", sent)
	}
}

// A child that is repeated keeps its unread signals, but it is another execution.
func TestRepeatedChildDropsTheSignalsThatNamedItsFormerRun(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		if n == 1 {
			w.Undo(func() error { return book(w, "ledger", -1) })
			return workflow.Child(w, flow, "child", 0).Wait()
		}
		w.Undo(func() error { return book(w, "ledger", -2) })
		return 0, errors.Join(never.Next(w).Err(), errGivenUp)
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("parent", 1)
		former := s.awaitState("child", workflow.Running, "").Execution
		must(t, number.Only(former).Send(t.Context(), s.Node(0), "child", 1))
		s.signal("child", 2)
		must(t, never.Send(t.Context(), s.Node(0), "child", 0))
		s.wantResult("parent", 0, errGivenUp)
		s.do(flow.RetryAfresh, "parent")
		again := s.awaitState("child", workflow.Running, "")
		if again.Execution == former || again.Unread["number"] != 1 {
			t.Errorf("the repeated child is %+v", again)
		}
		s.wantWarning("named the former one was dropped")
		_, err := flow.Only(former).Result(t.Context(), s.Node(0), "child")
		must(t, matches(err, errGivenUp))
	})
}

func TestNamedSignalAcceptsWhatThePlainOneDoes(t *testing.T) {
	type value struct {
		Any     any
		Skipped int `json:"-"`
		At      time.Time
	}
	odd := workflow.Signal[value]{Service: "flows", Name: "odd"}
	fn := func(w *workflow.Run, _ int) (int, error) {
		v, err := odd.Next(w).Wait()
		text, _ := v.Any.(string)
		return len(text), err
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		must(t, odd.Only(s.executionOf(flow, "a")).Send(t.Context(), s.Node(0), "a", value{Any: "<&>", Skipped: 1, At: time.Now()}))
		s.wantResult("a", 3, nil)
	}, odd)
}

func TestNamedCallsOverHTTP(t *testing.T) {
	tellOfJobs(t, runsJob, func(t *testing.T, s story, _ *provider) {
		post := func(method, body string, status int, text string) {
			t.Helper()
			url := "http://" + s.Node(0).Info().HTTPAddr + "/v1/services/flows/" + method + "/job"
			res, err := s.HTTPClient().Post(url, "application/json", strings.NewReader(body))
			must(t, err)
			defer res.Body.Close()
			if reply, _ := io.ReadAll(res.Body); res.StatusCode != status || !strings.Contains(string(reply), text) {
				t.Errorf("%s with %s: %d %s, want %d with %s", method, body, res.StatusCode, reply, status, text)
			}
		}
		post("job.past", "", http.StatusOK, "[]")
		post("job.begin", "-1", http.StatusOK, `"joined":false`)
		first := `{"execution":"` + s.executionOf(job, "job") + `"`
		post("job.begin", "-1", http.StatusOK, first+`,"joined":true}`)
		post("number.only", `{"value":5}`, http.StatusBadRequest, "execution is empty")
		post("number.only", first+`,"value":"five"}`, http.StatusBadRequest, "value")
		post("number.only", first+`,"value":5}`, http.StatusOK, "")
		post("job.begin", "-1", http.StatusOK, `"joined":false`)
		post("job.result.only", first+"}", http.StatusOK, `"value":5`)
		post("job.past", "", http.StatusOK, first[1:])
		post("workflow.status.only", first+"}", http.StatusOK, `"replaced":true`)
		for _, verb := range []string{"job.cancel", "workflow.cancel", "workflow.wake", "workflow.arguments", "workflow.retry-plan"} {
			post(verb+".only", first+"}", http.StatusConflict, "another has replaced it")
		}
		s.wantJobIs(workflow.Running)
	})
}

func TestNamedCallsNeedTheirCapability(t *testing.T) {
	p := newProvider()
	cfg := config(jobParts(p)...)
	cfg.Hold = map[string]int{"workflow-executions": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		_, err := job.Begin(t.Context(), s.Node(0), "job", 7)
		must(t, matches(err, ringcore.ErrNotSupported))
		s.startJob(jobBreaks, nil)
		s.startJob(7, nil)
		execution := s.executionOf(job, "job")
		for name, call := range namedCalls(execution) {
			if err := call(t.Context(), s.Node(0), "job"); !errors.Is(err, ringcore.ErrNotSupported) {
				t.Errorf("%s has returned %v", name, err)
			}
		}
		s.wantJob(0, ringcore.ErrService)
		s.do(job.Kill, "job")
		s.startJob(jobWaits, ringcore.ErrConflict)
		s.deploy(s.Nodes(), jobParts(p)...)
		s.startJob(jobWaits, nil)
		s.wantPast(execution)
	})
}

func TestNamedRunsSurviveACrashAtEachStep(t *testing.T) {
	// steer begins three runs of job. It signals the first, cancels the second, and leaves the third to the test.
	steer := func(w *workflow.Run, _ int) (int, error) {
		first, err := workflow.Call(w, job.BeginCommand(), "job", jobWaits).Wait()
		err = errors.Join(err, workflow.Call(w, number.Only(first.Execution).Command(), "job", len(w.Execution())).Err())
		second, errOfSecond := workflow.Call(w, job.BeginCommand(), "job", jobWaits).Wait()
		late := workflow.Call(w, job.Only(first.Execution).CancelCommand(), "job", none{}).Err()
		canceled := workflow.Call(w, job.Only(second.Execution).CancelCommand(), "job", none{}).Err()
		return 0, errors.Join(err, errOfSecond, matches(late, ringcore.ErrConflict), canceled)
	}
	for _, resident := range []bool{false, true} {
		t.Run(fmt.Sprint("resident=", resident), func(t *testing.T) {
			parent, child := flow, job
			parent.Resident = resident
			child.Resident = resident
			cfg := config(parent.By(steer), child.By(onJob), pay.By(newProvider().onPay))
			ringcoretest.CrashAtEachStep(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				ctx, on := t.Context(), typed.Client(c.Client(client.Config{}))
				begun, err := flow.BeginCommand().Once("parent").Do(ctx, on, "parent", 0)
				must(t, err)
				_, err = flow.Only(begun.Execution).Result(ctx, on, "parent")
				must(t, err)
				third, err := job.BeginCommand().Once("third").Do(ctx, on, "job", jobWaits)
				must(t, err)
				must(t, job.Only(third.Execution).Kill(ctx, on, "job"))
				past, err := job.Past().Do(ctx, on, "job", none{})
				if len(past) != 2 || past[0].State != workflow.Canceled {
					t.Fatalf("the past runs are %+v, %v", past, err)
				}
				if n, err := job.Only(past[1].Execution).Result(ctx, on, "job"); n != len(begun.Execution) {
					t.Errorf("the first run has ended with %d, %v", n, err)
				}
			})
		})
	}
}

func TestNamedCallOfAnotherWorkflowFindsNoRun(t *testing.T) {
	tellOfJobs(t, readsOne, func(t *testing.T, s story, _ *provider) {
		begun, err := job.Begin(t.Context(), s.Node(0), "job", jobWaits)
		must(t, err)
		other := flow.Only(begun.Execution)
		for name, err := range map[string]error{
			"Cancel":   other.Cancel(t.Context(), s.Node(0), "job"),
			"Retry":    other.Retry(t.Context(), s.Node(0), "job"),
			"SkipUndo": other.SkipUndo(t.Context(), s.Node(0), "job"),
			"Free":     other.Free(t.Context(), s.Node(0), "job"),
			"Kill":     other.Kill(t.Context(), s.Node(0), "job"),
		} {
			if !errors.Is(err, ringcore.ErrNotFound) {
				t.Errorf("%s gives %v", name, err)
			}
		}
		s.wantJobIs(workflow.Running)
	})
}
