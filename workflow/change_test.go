package workflow_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestChangeGoesOutNodeByNodeAndBack(t *testing.T) {
	noted := workflow.Change{Name: "noted"}
	changed := flow.By(func(w *workflow.Run, _ int) (int, error) {
		if w.Has(noted) {
			_ = workflow.Call(w, note, w.Key(), 1).Err()
		}
		return readsOne(w, 0)
	})
	tell(t, 3, readsOne, func(_ *testing.T, s story) {
		finish := func(key string, ledger ...int) {
			s.signal(key, 7)
			s.wantResult(key, 7, nil)
			s.wantNotes(key, ledger...)
		}
		s.start("old", 0)
		s.deploy(s.Nodes()[:2], changed, noted)
		for i := range 8 {
			s.start(fmt.Sprint("mixed", i), 0)
		}
		s.deploy(s.Nodes(), flow.By(readsOne))
		for i := range 4 {
			finish(fmt.Sprint("mixed", i))
		}
		s.deploy(s.Nodes(), changed, noted)
		s.awaitChange(noted)
		s.start("new", 0)
		finish("new", 1)
		finish("old")
		for i := 4; i < 8; i++ {
			finish(fmt.Sprint("mixed", i))
		}
	})
}

func TestRunThatWentOnDuringARollbackKeepsTheOldSteps(t *testing.T) {
	noted := workflow.Change{Name: "noted"}
	old := func(w *workflow.Run, _ int) (int, error) {
		_ = number.Next(w).Err()
		return readsOne(w, 0)
	}
	changed := flow.By(func(w *workflow.Run, _ int) (int, error) {
		has := w.Has(noted)
		_ = number.Next(w).Err()
		if has {
			_ = workflow.Call(w, note, w.Key(), 1).Err()
		}
		return readsOne(w, 0)
	})
	tell(t, 1, old, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), changed, noted)
		s.awaitChange(noted)
		s.start("a", 0)
		s.deploy(s.Nodes(), flow.By(old))
		s.signal("a", 1)
		s.deploy(s.Nodes(), changed, noted)
		s.signal("a", 7)
		s.awaitState("a", workflow.Completed, "")
		s.wantNotes("a")
	})
}

func TestChangeIsRetiredInTwoReleases(t *testing.T) {
	noted := workflow.Change{Name: "noted"}
	newSteps := func(w *workflow.Run, _ int) (int, error) {
		_ = workflow.Call(w, note, w.Key(), 1).Err()
		return readsOne(w, 0)
	}
	branches := flow.By(func(w *workflow.Run, _ int) (int, error) {
		if w.Has(noted) {
			return newSteps(w, 0)
		}
		return readsOne(w, 0)
	})
	onlyAsks := flow.By(func(w *workflow.Run, _ int) (int, error) {
		w.Has(noted)
		return newSteps(w, 0)
	})
	tell(t, 3, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), branches, noted)
		s.awaitChange(noted)
		runs := 0
		for _, release := range [][]workflow.Part{{onlyAsks, noted}, {flow.By(newSteps)}} {
			for _, n := range s.Nodes() {
				s.deploy([]*ringcore.Node{n}, release...)
				for range 4 {
					s.start(fmt.Sprint(runs), 0)
					runs++
				}
			}
		}
		for i := range runs {
			s.signal(fmt.Sprint(i), 7)
			s.awaitState(fmt.Sprint(i), workflow.Completed, "")
			s.wantNotes(fmt.Sprint(i), 1)
		}
	})
}

func TestRollbackOverALocalStepWarns(t *testing.T) {
	deposit := workflow.Change{Name: "deposit"}
	debits := func(w *workflow.Run, cents int) (int, error) {
		_, _ = workflow.Local(w, "amount", func() (int, error) { return cents, nil })
		return readsOne(w, 0)
	}
	changed := func(w *workflow.Run, cents int) (int, error) {
		if w.Has(deposit) {
			cents /= 10
		}
		return debits(w, cents)
	}
	tell(t, 1, changed, func(t *testing.T, s story) {
		s.awaitChange(deposit)
		s.start("a", 1000)
		if step := s.awaitState("a", workflow.Running, "").Steps[0]; step.Changes != "deposit" {
			t.Errorf("the step is %+v", step)
		}
		s.deploy(s.Nodes(), flow.By(debits))
		s.signal("a", 7)
		s.wantWarning(`step 1 (local amount) under the change "deposit"`)
	}, deposit)
}

func TestChangeThatRelease4HasAnsweredIsNoRollback(t *testing.T) {
	testenv.Long(t)
	change := workflow.Change{Name: "second"}
	age := typed.Command[none, none]{Service: "flows", Name: "age"}
	onAge := func(tx *ringcore.Tx, _ none) (none, error) { // leaves the header as release 4 writes it
		headers := typed.Map[map[string]json.RawMessage]{Name: "workflow.header"}
		header, _, _ := headers.Get(tx, "header")
		delete(header, "course")
		return none{}, headers.Put(tx, "header", header)
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		_, _ = workflow.Local(w, "first", func() (int, error) { return 1, nil })
		w.Has(change)
		return readsOne(w, 0)
	}
	ringcoretest.Simulate(t, 1, plainConfig(flow.By(fn), change, age.By(onAge)), func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.awaitChange(change)
		s.start("a", 0)
		_, err := age.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		s.signal("a", 7)
		s.wantResult("a", 7, nil)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("status warns: %q", warnings)
		}
	})
}
