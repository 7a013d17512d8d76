package workflow_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

type labels = map[string]string

// wantLabels checks a run's status, and that a search for all its labels finds it.
func (s story) wantLabels(key string, want labels) {
	s.t.Helper()
	found, err := workflow.Find("flows").All(s.t.Context(), s.Node(0), workflow.Search{Labels: want})
	must(s.t, err)
	for _, run := range found {
		if run.Key != key {
			continue
		}
		f := workflow.Workflow[int, int]{Service: "flows", Name: run.Value.Workflow}
		status, err := f.Status().Do(s.t.Context(), s.Node(0), key, none{})
		if !maps.Equal(run.Value.Labels, want) || !maps.Equal(status.Labels, want) {
			s.t.Fatalf("%s is listed with %q, and its status has %q, %v; want %q", key, run.Value.Labels, status.Labels, err, want)
		}
		return
	}
	status, _ := flow.Status().Do(s.t.Context(), s.Node(0), key, none{})
	s.t.Fatalf("a search for %q does not find %s, which has %q", want, key, status.Labels)
}

// goesThroughStages has the stages one, two and three, with a signal between each two.
func goesThroughStages(w *workflow.Run, n int) (int, error) {
	w.Label("customer", fmt.Sprint("c", n))
	defer w.Label("left", "yes")
	for _, stage := range []string{"one", "two"} {
		w.Label("stage", stage)
		if _, err := readsOne(w, 0); err != nil {
			return 0, err
		}
	}
	w.Label("stage", "three")
	w.Label("customer", "")
	return n, nil
}

func TestLabelsFollowTheFunctionAndGoWithTheRun(t *testing.T) {
	resident := flow
	resident.Resident = true
	plain := plainConfig(flow.By(goesThroughStages))
	inMemory := config(resident.By(goesThroughStages))
	inMemory.Capabilities = append(inMemory.Capabilities, residentAtEachWait)
	for name, cfg := range map[string]ringcore.Config{"packed": config(flow.By(goesThroughStages)), "plain": plain, "resident": inMemory} {
		t.Run(name, func(t *testing.T) {
			ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				s := story{c, t}
				s.start("a", 1)
				s.wantLabels("a", labels{"customer": "c1", "stage": "one"})
				s.signal("a", 0)
				s.start("a", 1) // it joins
				s.wantLabels("a", labels{"customer": "c1", "stage": "two"})
				s.wantFound(workflow.Search{Labels: labels{"stage": "one"}})
				s.signal("a", 0)
				s.wantLabels("a", labels{"stage": "three", "left": "yes"})
				if steps := s.awaitState("a", workflow.Completed, "").Steps; len(steps) != 2 {
					t.Errorf("the steps are %+v", steps)
				}
				s.Skip(61 * time.Minute)
				s.wantFound(workflow.Search{Labels: labels{"stage": "three"}})
				s.start("a", 2)
				s.wantLabels("a", labels{"customer": "c2", "stage": "one"})
				s.purge("a")
				s.wantFound(workflow.Search{})
			})
		})
	}
}

func TestOpenRunTakesTheLabelsOfNewCode(t *testing.T) {
	readsTwo := func(w *workflow.Run, _ int) (int, error) {
		return 0, errors.Join(number.Next(w).Err(), number.Next(w).Err())
	}
	tell(t, 1, readsTwo, func(_ *testing.T, s story) {
		s.start("a", 1)
		s.deploy(s.Nodes(), flow.By(goesThroughStages))
		s.signal("a", 0)
		s.wantLabels("a", labels{"customer": "c1", "stage": "two"})
	})
}

func TestHeldReplaySetsNoLabelBack(t *testing.T) {
	release := func(isBroken bool) function {
		return func(w *workflow.Run, removes int) (int, error) {
			w.Label("stage", "one")
			w.Label("waits", "yes")
			if isBroken {
				w.Label("release", "broken")
				panic("oops")
			}
			_, _ = readsOne(w, 0)
			w.Label("stage", "two")
			if removes == 1 {
				w.Label("waits", "")
			}
			_, _ = readsOne(w, 0)
			return readsOne(w, 0)
		}
	}
	tell(t, 1, release(false), func(_ *testing.T, s story) {
		for removes, key := range []string{"keeps", "removes"} {
			s.start(key, removes)
			s.signal(key, 0)
		}
		s.deploy(s.Nodes(), flow.By(release(true)))
		s.start("new", 0)
		for _, key := range []string{"keeps", "removes", "new"} {
			s.signal(key, 0)
			s.awaitState(key, workflow.Held, "oops")
		}
		s.wantLabels("keeps", labels{"stage": "two", "waits": "yes", "release": "broken"})
		s.wantLabels("removes", labels{"stage": "two"})
		s.wantLabels("new", labels{"stage": "one", "waits": "yes", "release": "broken"})
	})
}

// A retry of more steps than one turn may take stops midway through the journal, as a held replay does.
func TestLongRetrySetsNoLabelBack(t *testing.T) {
	once := doomed.With(options{Retry: typed.Retry{Tries: 1}})
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Label("stage", "one")
		var steps []*workflow.Future[int]
		for i := range 2 * record.StepsPerTurn {
			steps = append(steps, workflow.Do(w, once, i))
		}
		w.Label("stage", "two")
		var errs []error
		for _, step := range steps {
			errs = append(errs, step.Err())
		}
		return 0, errors.Join(errs...)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Failed, "")
		s.pause(true) // no second turn follows
		s.do(flow.Retry, "a")
		s.wantLabels("a", labels{"stage": "two"})
	}, doomed.By(alwaysFails))
}

func TestBadLabelsAreReportedAndCostTheRunNothing(t *testing.T) {
	long := strings.Repeat("é", 200)
	first16 := labels{}
	for i := range 16 {
		first16[fmt.Sprint("l", i)] = "x"
	}
	fn := func(w *workflow.Run, n int) (int, error) {
		switch w.Key() {
		case "many":
			w.Label("gone", "x")
			for i := range 1000 {
				w.Label(fmt.Sprint("l", i), "x")
			}
			w.Label("gone", "")
		case "unnamed":
			w.Label("", "x")
		case "long":
			w.Label(long, long)
		case "garbled":
			w.Label("id", "a\xff\xfeb")
		case "odd":
			w.Label("<a>=\"\\", "&\n\x00\x7f\u2028 日本")
		}
		return readsOne(w, n)
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for key, want := range map[string]labels{
			"many": first16, "unnamed": nil, "long": {long[:64]: long[:254]}, "garbled": {"id": "a\ufffd\ufffdb"},
			"odd": {"<a>=\"\\": "&\n\x00\x7f\u2028 日本"},
		} {
			s.start(key, 0)
			s.wantLabels(key, want)
			s.signal(key, 7)
			s.wantResult(key, 7, nil)
			s.wantLabels(key, want)
		}
		s.wantFound(workflow.Search{Labels: labels{long: long}}, "long")
		_, err := workflow.Find("flows").All(t.Context(), s.Node(0), workflow.Search{Labels: labels{"id": "a\xff\xfeb"}})
		must(t, matches(err, ringcore.ErrBadRequest))
		s.wantWarning(`without the label "l16", since a run has at most 16`)
		s.wantWarning("a label whose name is empty")
		s.wantWarning(`a label "id" that is not UTF-8`)
	})
}

// The JSON of a packed header costs each turn.
func TestOnlyARunWithLabelsHasJSONInItsHeader(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Label("coupon", strings.Repeat("x", n))
		return readsOne(w, n)
	}
	hasJSON := typed.Query[none, bool]{Service: "flows", Name: "has-json"}
	onHasJSON := func(tx *ringcore.Tx, _ none) (bool, error) {
		header, _ := tx.Map("workflow.header").Get([]byte("header"))
		return strings.Contains(string(header), `"state":`), nil
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		for n, key := range []string{"without", "with"} {
			s.start(key, n)
			if got, err := hasJSON.Do(t.Context(), s.Node(0), key, none{}); got != (n > 0) || err != nil {
				t.Errorf("the run %s a label has JSON: %t, %v", key, got, err)
			}
		}
	}, hasJSON.By(onHasJSON))
}

func TestLabelInALocalStepHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		return workflow.Local(w, "look up", func() (int, error) {
			w.Label("customer", "acme")
			return 0, nil
		})
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.awaitState("a", workflow.Held, "uses its Run")
	})
}

func TestBranchesAndUndoFunctionsSetLabels(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (int, error) {
		w.Undo(func() error {
			w.Label("stage", "undone")
			return nil
		})
		branch := workflow.Go(w, "side", func() (int, error) {
			defer w.Label("side", "over")
			w.Label("side", "waits")
			return readsOne(w, 0)
		})
		w.Label("stage", "waits")
		return 0, errors.Join(branch.Err(), io.EOF)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantLabels("a", labels{"stage": "waits", "side": "waits"})
		s.signal("a", 0)
		s.awaitState("a", workflow.Failed, "")
		s.wantLabels("a", labels{"stage": "undone", "side": "over"})
	})
}

func TestLabelsStayThroughARestart(t *testing.T) {
	fn := func(w *workflow.Run, round int) (int, error) {
		if round == 0 {
			w.Label("customer", "acme")
		}
		w.Label("round", fmt.Sprint(round))
		_, _ = readsOne(w, 0)
		return flow.Restart(round + 1)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.signal("a", 0)
		time.Sleep(time.Second)
		s.wantLabels("a", labels{"customer": "acme", "round": "1"})
	})
}

// labelled is a workflow with Rerun. Each run has a label of its own, and the one with the argument 1 reads no signal.
var labelled = workflow.Workflow[int, int]{Service: "flows", Name: "labelled", Rerun: true, Public: true}

func onLabelled(w *workflow.Run, n int) (int, error) {
	w.Label(fmt.Sprint("run", n), "yes")
	if n == 1 {
		return n, w.After(time.Minute).Err()
	}
	return readsOne(w, 0)
}

func TestFirstLabelsAreStoredWithTheStart(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ctx, node := t.Context(), s.Node(0)
		s.pause(true) // no later turn can set them
		must(t, labelled.Start(ctx, node, "started", 1))
		_, err := labelled.Begin(ctx, node, "begun", 1)
		must(t, err)
		must(t, workflow.SendOrStart(ctx, node, "sent", number, 0, labelled, 1))
		s.wantFound(workflow.Search{Labels: labels{"run1": "yes"}}, "started", "begun", "sent")
	}, labelled.By(onLabelled))
}

func TestNextRunOfAKeyBeginsWithoutLabels(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ctx, node := t.Context(), s.Node(0)
		must(t, labelled.Start(ctx, node, "a", 2))
		s.do(labelled.Kill, "a")
		must(t, workflow.SendOrStart(ctx, node, "a", number, 0, labelled, 1))
		s.wantLabels("a", labels{"run1": "yes"})
		s.wantFound(workflow.Search{Labels: labels{"run2": "yes"}})
		if past, err := labelled.Past().Do(ctx, node, "a", none{}); len(past) != 1 || past[0].Labels["run2"] != "yes" {
			t.Errorf("the past runs are %+v, %v", past, err)
		}
	}, labelled.By(onLabelled))
}

func TestSuccessorGetsItsOwnLabels(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		must(t, labelled.Start(t.Context(), s.Node(0), "a", 1))
		must(t, workflow.SendOrStart(t.Context(), s.Node(0), "a", number, 0, labelled, 2))
		s.wantLabels("a", labels{"run1": "yes"})
		s.Skip(61 * time.Second)
		s.wantLabels("a", labels{"run2": "yes"})
	}, labelled.By(onLabelled))
}

func TestEndUserSeesNoLabelsAndCannotSearch(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		ctx, ann := t.Context(), ringcoretest.As(s.Node(0), "ann")
		first, err := labelled.Begin(ctx, ann, "a", 2)
		must(t, err)
		s.do(labelled.Kill, "a")
		must(t, labelled.Start(ctx, ann, "a", 3))
		s.wantLabels("a", labels{"run3": "yes"})
		seen, err := labelled.Past().Do(ctx, ann, "a", none{})
		must(t, err)
		for _, f := range []workflow.Workflow[int, int]{labelled, labelled.Only(first.Execution)} {
			status, err := f.Status().Do(ctx, ann, "a", none{})
			must(t, err)
			seen = append(seen, status)
		}
		if len(seen) != 3 || seen[0].Labels != nil || seen[1].Labels != nil || seen[2].Labels != nil {
			t.Errorf("ann sees %+v", seen)
		}
		_, err = workflow.Find("flows").All(ctx, ann, workflow.Search{})
		must(t, matches(err, ringcore.ErrRefused))
	}, labelled.By(onLabelled))
}
