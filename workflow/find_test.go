package workflow_test

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// wantFound makes a search both at once and in pages.
func (s story) wantFound(q workflow.Search, want ...string) {
	s.t.Helper()
	find := workflow.Find("flows")
	keysOf := func(runs []typed.Item[workflow.Status]) (keys []string) {
		for _, run := range runs {
			keys = append(keys, run.Key)
		}
		return keys
	}
	all, err := find.All(s.t.Context(), s.Node(0), q)
	must(s.t, err)
	var paged []string
	for at := (typed.Paging{Limit: 1 + len(want)/4}); ; {
		p, err := find.Page(s.t.Context(), s.Node(0), q, at)
		must(s.t, err)
		paged = append(paged, keysOf(p.Items)...)
		if at.After = p.Next; p.Next == "" {
			break
		}
	}
	want = slices.Sorted(slices.Values(want))
	if got := slices.Sorted(slices.Values(keysOf(all))); !slices.Equal(got, want) || !slices.Equal(paged, want) {
		s.t.Fatalf("%+v finds %q, and in pages %q; want %q", q, got, paged, want)
	}
}

// labelsAndActs is actsByKey for the customer with the number n.
func labelsAndActs(w *workflow.Run, n int) (int, error) {
	w.Label("customer", fmt.Sprint("c", n))
	w.Label("region", "eu")
	return actsByKey(w, n)
}

func ofCustomer(n int) workflow.Search {
	return workflow.Search{Labels: labels{"customer": fmt.Sprint("c", n)}}
}

// Release 9 ignores a field that it does not know, and would list runs that do not match it.
func TestFilterHasOnlyTheFieldsOfRelease9(t *testing.T) {
	if n := reflect.TypeFor[workflow.Filter]().NumField(); n != 2 {
		t.Errorf("Filter has %d fields, want Workflow and State: add others to Search", n)
	}
}

func TestSearchMatchesAllItsFields(t *testing.T) {
	tell(t, 3, labelsAndActs, func(t *testing.T, s story) {
		s.start("done", 1)
		s.start("fails", 1)
		time.Sleep(time.Second)
		s.start("waits", 1)
		s.start("waits-11", 11)
		must(t, labelled.Start(t.Context(), s.Node(0), "other", 2))
		third := s.awaitState("waits", workflow.Running, "").Started

		s.wantFound(workflow.Search{}, "done", "fails", "waits", "waits-11", "other")
		s.wantFound(ofCustomer(1), "done", "fails", "waits")
		s.wantFound(workflow.Search{Labels: labels{"customer": "c11", "region": "eu"}}, "waits-11")
		s.wantFound(workflow.Search{Labels: labels{"customer": "c1", "region": "us"}})
		s.wantFound(workflow.Search{Labels: labels{"workflow": "flow", "state": "running"}})
		s.wantFound(workflow.Search{Labels: ofCustomer(1).Labels, State: workflow.Running}, "waits")
		s.wantFound(workflow.Search{State: workflow.Running, Workflow: "flow"}, "waits", "waits-11")
		s.wantFound(workflow.Search{State: workflow.Completed}, "done")
		s.wantFound(workflow.Search{Workflow: "labelled"}, "other")
		s.wantFound(workflow.Search{Since: third}, "waits", "waits-11", "other")
		s.wantFound(workflow.Search{Before: third}, "done", "fails")
		s.wantFound(workflow.Search{Since: third, Before: third.Add(time.Nanosecond), Labels: ofCustomer(1).Labels}, "waits")

		if got := s.post("workflow.find", `{"labels":{"customer":"c11"}}`); !strings.Contains(got, `"region":"eu"`) || strings.Count(got, `"key"`) != 1 {
			t.Errorf("HTTP answers %s", got)
		}
		if got := s.post("workflow.runs", `{"labels":{"customer":"c1"},"state":"failed","limit":9}`); !strings.Contains(got, `"all":3`) || strings.Count(got, `"position"`) != 1 {
			t.Errorf("the console gets %s", got)
		}
	}, labelled.By(onLabelled))
}

func TestSearchOnAReplicaThatIsCutOffMissesNoRun(t *testing.T) {
	tell(t, 3, labelsAndActs, func(t *testing.T, s story) {
		count := func(on *ringcore.Node) (found int, result ringcore.CoverResult) {
			result, _ = workflow.Find("flows").Do(t.Context(), on, ofCustomer(1), func(typed.Item[workflow.Status]) error {
				found++
				return nil
			})
			return found, result
		}
		s.start("early", 1)
		s.Isolate(s.Node(2))
		time.Sleep(10 * time.Second)
		s.start("late", 1)
		if found, result := count(s.Node(2)); result.Complete {
			t.Errorf("the node that is cut off finds %d runs: %+v", found, result)
		}
		if found, result := count(s.Node(0)); found != 2 || !result.Complete || result.Reduced {
			t.Errorf("the others find %d runs: %+v", found, result)
		}
		s.Heal()
		if found, result := count(s.Node(2)); result.Complete && found != 2 {
			t.Errorf("the node that has come back finds %d runs: %+v", found, result)
		}
	})
}

func TestWrongSearchIsRefused(t *testing.T) {
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		for _, q := range []workflow.Search{{State: "stuck"}, {Labels: labels{"customer": ""}}, {Labels: labels{"": "acme"}}} {
			_, err := workflow.Find("flows").All(t.Context(), s.Node(0), q)
			must(t, matches(err, ringcore.ErrBadRequest))
		}
		for _, method := range []string{"workflow.find", "workflow.runs"} {
			if got := s.post(method, `{"labels":{"customer":""}}`); !strings.Contains(got, "bad_request") {
				t.Errorf("%s answers %s", method, got)
			}
		}
	})
}

func TestSearchNeedsItsCapabilityAndAListDoesNot(t *testing.T) {
	cfg := config(flow.By(labelsAndActs))
	cfg.Hold = map[string]int{"workflow-labels": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("done", 1)
		_, err := workflow.Find("flows").Page(t.Context(), s.Node(0), ofCustomer(1), typed.Paging{})
		must(t, matches(err, ringcore.ErrNotSupported))
		if got := s.post("workflow.runs", `{"parent":"a"}`); !strings.Contains(got, "not_supported") {
			t.Errorf("the console gets %s", got)
		}
		if got := s.keysIn(workflow.Completed); len(got) != 1 {
			t.Errorf("List has %q", got)
		}
		s.deploy(s.Nodes(), flow.By(labelsAndActs))
		s.wantFound(ofCustomer(1), "done")
	})
}

func TestChildrenAreFoundByTheirParentAndInheritNoLabels(t *testing.T) {
	kid := workflow.Workflow[int, int]{Service: "flows", Name: "kid"}
	parent := func(w *workflow.Run, _ int) (int, error) {
		w.Label("family", w.Key())
		workflow.Child(w, kid, "waits-"+w.Key(), 0)
		_ = errors.Join(workflow.Child(w, kid, "done-"+w.Key(), 0).Err(), workflow.Child(w, kid, "fails-"+w.Key(), 0).Err())
		if w.Key() == "p" {
			return 0, nil // no retry of it will need the failed child
		}
		return 0, io.EOF
	}
	tell(t, 1, parent, func(_ *testing.T, s story) {
		for _, key := range []string{"p", "p<2>"} {
			s.start(key, 0)
			time.Sleep(time.Second)
			children := []string{"waits-" + key, "done-" + key, "fails-" + key}
			s.wantFound(workflow.Search{Parent: key}, children...)
			s.wantFound(workflow.Search{Labels: labels{"family": key}}, key)
			s.do(kid.RetryAfresh, "fails-"+key)
			s.do(kid.Cancel, "waits-"+key)
			time.Sleep(time.Second)
			s.wantFound(workflow.Search{Parent: key}, children...)
		}
	}, kid.By(actsByKey))
}

func TestLabelsSurviveChangesOfTheCluster(t *testing.T) {
	tell(t, 3, labelsAndActs, func(_ *testing.T, s story) {
		var want []string
		for i := range 24 {
			s.start(fmt.Sprint("waits-", i), i%2)
			if i%2 == 1 {
				want = append(want, fmt.Sprint("waits-", i))
			}
		}
		backup := s.Backup()
		s.Resize(16)
		s.wantFound(ofCustomer(1), want...)
		s.purge(want[0])
		s.start("later", 1)
		s.Restore(backup)
		s.wantFound(ofCustomer(1), want...)
		s.SwitchOver()
		s.wantFound(ofCustomer(1), want...)
	})
}

// The scan merges the keys of each length, ends its steps at counts and sizes, and seeks past long runs.
func TestScanFindsEachKeyOnceWhateverItsLengthAndSize(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		w.Label("customer", fmt.Sprint("c", min(n%100, 1)))
		for range map[int]int{0: 1, 1: 40}[n%50] {
			_, _ = workflow.Local(w, "text", func() (string, error) { return strings.Repeat("x", 3000), nil })
		}
		_, _ = workflow.Local(w, "filler", func() (string, error) { return strings.Repeat("x", 900), nil })
		return n, nil
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		r := testenv.Rand(t)
		var keys [2][]string
		for n := range 900 {
			key := fmt.Sprintf("%c%03d%s", "az"[r.IntN(2)], n, strings.Repeat("é", []int{0, 0, 0, 0, 1, 70}[r.IntN(6)]))
			s.start(key, n)
			keys[min(n%100, 1)] = append(keys[min(n%100, 1)], key)
		}
		s.wantFound(ofCustomer(0), keys[0]...)
		s.wantFound(ofCustomer(1), keys[1]...)
		if got := s.post("workflow.runs", `{"labels":{"customer":"c0"}}`); !strings.Contains(got, `"all":9,`) {
			t.Errorf("the console gets %s", got)
		}
	})
}

// Each header that is decoded allocates.
func TestSearchDecodesOnlyRunsThatMayMatch(t *testing.T) {
	testenv.NeedsPools(t)
	tell(t, 1, labelsAndActs, func(t *testing.T, s story) {
		const runs = 2000
		s.start("rare", 1)
		allocations := func() int {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s.wantFound(ofCustomer(1), "rare")
			_, err := workflow.List("flows").All(t.Context(), s.Node(0), workflow.Filter{Workflow: "other"})
			must(t, err)
			runtime.ReadMemStats(&after)
			return int(after.Mallocs - before.Mallocs)
		}
		few := allocations()
		s.startMany("done", runs)
		if more := allocations() - few; more > runs {
			t.Errorf("%d more runs cost three scans %d more allocations", runs, more)
		}
	})
}
