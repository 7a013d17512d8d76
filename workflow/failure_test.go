package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestWhichFailuresCountAsExhausted(t *testing.T) {
	cases := map[string]struct {
		exhausted bool
		after     func(w *workflow.Run, err error) error
	}{
		"replaced": {true, func(*workflow.Run, error) error { return errGivenUp }},
		"handled": {false, func(w *workflow.Run, _ error) error {
			w.Now()
			return errGivenUp
		}},
		"wrapped later": {true, func(w *workflow.Run, err error) error {
			w.Now()
			return fmt.Errorf("%w: %w", errGivenUp, err)
		}},
		"another step's": {false, func(w *workflow.Run, _ error) error {
			_, err := workflow.Local(w, "check", func() (none, error) { return none{}, errors.New("sold out") })
			return err
		}},
		"beside a cancelled step": {true, func(w *workflow.Run, err error) error {
			timer := w.After(year)
			timer.Cancel()
			return errors.Join(timer.Err(), err)
		}},
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		return 0, cases[w.Key()].after(w, workflow.Do(w, pay, n).Err())
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for key, c := range cases {
			s.start(key, 7)
			if got := s.awaitState(key, workflow.Failed, "").Exhausted; got != c.exhausted {
				t.Errorf("%s: exhausted is %v", key, got)
			}
		}
	}, pay.By(newProvider().onPay))
}

// asOfRelease4 removes from a run's header what release 4 does not write.
func asOfRelease4(tx *ringcore.Tx, _ none) (none, error) {
	var fields map[string]json.RawMessage
	stored, _ := tx.Map("workflow.header").Get([]byte("header"))
	if err := json.Unmarshal(stored, &fields); err != nil {
		return none{}, err
	}
	delete(fields, "course")
	delete(fields, "exhausted")
	if fields["held"] != nil {
		fields["held"] = fmt.Appendf(nil, `{"since":%s,"reason":"an Undo has failed"}`, fields["started"])
	}
	stored, err := json.Marshal(fields)
	tx.Map("workflow.header").Put([]byte("header"), stored)
	return none{}, err
}

func TestRetryOfRunsOfRelease4(t *testing.T) {
	ways := map[string]function{"plain": notesAndPays, "undone": undoesItsNote, "held": paysInAnUndo, "skipped": paysInAnUndo}
	fn := func(w *workflow.Run, n int) (int, error) { return ways[w.Key()](w, n) }
	age := typed.Command[none, none]{Service: "flows", Name: "age"}
	p := newProvider()
	parts := []workflow.Part{flow.By(fn), pay.By(p.onPay), age.By(asOfRelease4)}
	old := config(parts...)
	old.Hold = map[string]int{"workflow-journal": 0}
	ringcoretest.Simulate(t, 1, old, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		for key := range ways {
			s.start(key, 7)
			time.Sleep(5 * time.Second)
			_, err := age.Do(t.Context(), s.Node(0), key, none{})
			must(t, err)
		}
		p.recover()
		must(t, matches(flow.Retry(t.Context(), s.Node(0), "plain"), ringcore.ErrNotSupported))
		s.deploy(s.Nodes(), parts...)
		time.Sleep(10 * time.Second)
		for key, why := range map[string]string{"plain": "has not kept the run.ID", "held": "has not kept the run.ID", "undone": "has been undone"} {
			s.wantConflict(flow.Retry, key, why)
			s.do(flow.RetryAfresh, key)
		}
		s.do(flow.SkipUndo, "skipped")
		s.wantResult("plain", 7, nil)
		s.wantNotes("plain", 1)
		s.wantResult("undone", 7, nil)
		s.wantNotes("undone", 1, -1, 1)
		for _, key := range []string{"held", "skipped"} {
			s.wantResult(key, 0, errGivenUp)
			s.wantNotes(key, 1, -1)
		}
	})
}

func TestHeldRunIsReportedThroughALongPause(t *testing.T) {
	outage(t, paysInAnUndo, workflow.Held, func(_ *testing.T, s story, p *provider) {
		paused := config(flow.By(paysInAnUndo), pay.By(p.onPay))
		paused.Pause = []string{"flows"}
		n := s.Node(0)
		s.Stop(n)
		s.RestartWith(n, paused)
		s.Settle()
		s.Skip(72 * time.Hour)
		s.wantReported("held")
	})
}

func TestRefusalsAfterAnOutageSayWhatHelps(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Undo(func() error { return errors.Join(workflow.Do(w, pay, -n).Err(), book(w, "a", -1)) })
		return notesAndPays(w, n)
	}
	signal := func(ctx context.Context, on typed.Caller, key string) error { return number.Send(ctx, on, key, 1) }
	outage(t, fn, workflow.Held, func(_ *testing.T, s story, _ *provider) {
		s.wantConflict(flow.Retry, "a", "skip-undo")
		s.do(flow.SkipUndo, "a")
		s.awaitState("a", workflow.Failed, "")
		s.wantConflict(signal, "a", "send it again")
	})
}

func TestStepThatRunsOutOfTriesUnreadIsSeen(t *testing.T) {
	for name, before := range map[string]func(*workflow.Run){
		"during the wait": func(*workflow.Run) {},
		"before the wait": func(w *workflow.Run) {
			for range 5 {
				_ = workflow.Do(w, pay, 1).Err()
			}
		},
	} {
		fn := func(w *workflow.Run, n int) (int, error) {
			workflow.Do(w, pay, n)
			before(w)
			_, _ = readsOne(w, n)
			return 0, errGivenUp
		}
		t.Run(name, func(t *testing.T) {
			outage(t, fn, workflow.Running, func(_ *testing.T, s story, _ *provider) {
				s.wantWarning("has not noticed that step 1 (task pay)")
				s.signal("a", 1)
				s.wantWarning("has not waited for a step that failed")
			})
		})
	}
}
