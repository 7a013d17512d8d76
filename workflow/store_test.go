package workflow_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// plainConfig is config for a cluster that stores runs in the plain layout.
func plainConfig(parts ...workflow.Part) ringcore.Config {
	cfg := config(parts...)
	cfg.Hold = map[string]int{"workflow-packed": 0}
	return cfg
}

// layout describes the entries of a run.
type layout struct{ Entries, Packed int }

var layoutOf = typed.Query[none, layout]{Service: "flows", Name: "layout"}

func onLayout(tx *ringcore.Tx, _ none) (l layout, _ error) {
	for _, name := range []string{"", ".header", ".steps", ".values", ".signals"} {
		for _, value := range tx.Map("workflow"+name).Ascend(nil, nil) {
			l.Entries++
			if strings.HasPrefix(string(value), "v2:") {
				l.Packed++
			}
		}
	}
	return l, nil
}

func (s story) wantLayout(key string, want layout) {
	s.t.Helper()
	if got, err := layoutOf.Do(s.t.Context(), s.Node(0), key, none{}); got != want || err != nil {
		s.t.Fatalf("%s is stored as %+v, %v; want %+v", key, got, err, want)
	}
}

// size is how a run of sized grows.
type size struct {
	Padding      string
	Steps, Value int
}

var sized = workflow.Workflow[size, int]{Service: "flows", Name: "sized", Keep: time.Hour}

// onSized restarts at the signal 0, and returns the bytes that it has seen.
func onSized(w *workflow.Run, z size) (int, error) {
	total := len(z.Padding)
	for range z.Steps {
		value, _ := workflow.Local(w, "value", func() (string, error) { return strings.Repeat("v", z.Value), nil })
		total += len(value)
	}
	if n, _ := number.Next(w).Wait(); n == 0 {
		return sized.Restart(z)
	}
	return total, nil
}

func TestRunSpillsOverAndLeavesNothing(t *testing.T) {
	testenv.Long(t)
	runs := map[string]struct {
		size
		layout
	}{
		"short":     {size{"p", 3, 100}, layout{2, 2}},
		"arguments": {size{strings.Repeat("p", 2000), 3, 100}, layout{3, 3}},
		"values":    {size{"p", 3, 1000}, layout{5, 2}},
		"steps":     {size{"p", 30, 100}, layout{33, 2}},
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		for key, run := range runs {
			must(t, sized.Start(t.Context(), s.Node(0), key, run.size))
			s.signal(key, 0)
			s.signal(key, 1)
			got, err := sized.Result(t.Context(), s.Node(0), key)
			if want := len(run.Padding) + run.Steps*run.Value; got != want || err != nil {
				t.Errorf("%s has ended with %d, %v; want %d", key, got, err, want)
			}
			s.wantLayout(key, run.layout)
		}
		s.Skip(61 * time.Minute)
		for key := range runs {
			s.wantLayout(key, layout{})
		}
	}, sized.By(onSized), layoutOf.By(onLayout))
}

func TestRunKeepsItsLayoutUntilARestart(t *testing.T) {
	testenv.Long(t)
	parts := []workflow.Part{sized.By(onSized), layoutOf.By(onLayout)}
	long := size{strings.Repeat("p", 2000), 1, 1}
	ringcoretest.Simulate(t, 1, plainConfig(parts...), func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		deployAndRestartRun := func(cfg ringcore.Config) {
			n := s.Node(0)
			s.Stop(n)
			s.RestartWith(n, cfg)
			s.Settle()
			time.Sleep(10 * time.Second)
			s.signal("restarts", 0)
			time.Sleep(5 * time.Second)
		}
		for _, key := range []string{"restarts", "stays"} {
			must(t, sized.Start(t.Context(), s.Node(0), key, long))
		}
		deployAndRestartRun(config(parts...))
		s.signal("stays", 1)
		s.wantLayout("stays", layout{5, 0})
		s.wantLayout("restarts", layout{3, 3})
		page, err := workflow.List("flows").Page(t.Context(), s.Node(0), workflow.Filter{Workflow: "sized"}, typed.Paging{})
		if len(page.Items) != 2 || err != nil {
			t.Errorf("the listing is %+v, %v", page, err)
		}

		deployAndRestartRun(plainConfig(parts...))
		s.wantLayout("restarts", layout{4, 0})
		s.signal("restarts", 1)
		for _, key := range []string{"restarts", "stays"} {
			if got, err := sized.Result(t.Context(), s.Node(0), key); got != 2001 || err != nil {
				t.Errorf("%s has ended with %d, %v", key, got, err)
			}
			must(t, sized.Free(t.Context(), s.Node(0), key))
			s.wantLayout(key, layout{})
		}
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("status warns: %q", warnings)
		}
	})
}
