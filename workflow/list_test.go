package workflow_test

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// search and page are the console's listing.
type search struct {
	Key   string `json:"key"`
	State string `json:"state"`
	After string `json:"after"`
	Limit int    `json:"limit"`
}

type page struct {
	Workflows, Counts map[string]int
	Runs              []row
}

type row struct {
	Key, State, Position string
	Task                 struct{ Error string }
}

func (s story) page(q search) page {
	s.t.Helper()
	sum := typed.GroupBy[string](typed.Sum[int])
	first := typed.Top(q.Limit, func(a, b row) int { return strings.Compare(a.Position, b.Position) })
	runs := typed.Aggregate[search, page]{Service: "flows", Name: "workflow.runs", Reduce: func(a, b page) page {
		return page{sum(a.Workflows, b.Workflows), sum(a.Counts, b.Counts), first(a.Runs, b.Runs)}
	}}
	p, err := runs.Do(s.t.Context(), s.Node(0), q)
	must(s.t, err)
	return p
}

func (s story) keysIn(state workflow.State) (keys []string) {
	s.t.Helper()
	for at := (typed.Paging{Limit: 3}); ; {
		p, err := workflow.List("flows").Page(s.t.Context(), s.Node(0), workflow.Filter{State: state}, at)
		must(s.t, err)
		for _, it := range p.Items {
			keys = append(keys, it.Key)
		}
		if p.Next == "" {
			return keys
		}
		at.After = p.Next
	}
}

var errListedRefusal = typed.NewError("listed_refusal", 422)

// actsByKey does what the beginning of its key says, and else completes.
func actsByKey(w *workflow.Run, n int) (int, error) {
	switch way, _, _ := strings.Cut(w.Key(), "-"); way {
	case "fails":
		return 0, io.EOF
	case "refuses":
		return 0, errListedRefusal
	case "waits":
		return readsOne(w, n)
	case "step":
		return workflow.Do(w, insist, 1).Wait()
	case "batch":
		return sumOf(workflow.Each(w, insist, upTo(2), workflow.Pace{}))
	}
	return n, nil
}

func (s story) startMany(prefix string, n int) {
	for i := range n {
		s.start(fmt.Sprint(prefix, "-", i), 0)
	}
}

// wantListed also compares the listings with a search that all keys match, since that reads every run.
func (s story) wantListed(completed, failed, running int) {
	s.t.Helper()
	for _, state := range []string{"", "completed", "running"} {
		q := search{State: state, Limit: 20}
		for range 2 {
			got := s.page(q)
			want := s.page(search{Key: "-", State: state, After: q.After, Limit: q.Limit})
			if !slices.Equal(got.Runs, want.Runs) || !reflect.DeepEqual(got.Workflows, want.Workflows) {
				s.t.Fatalf("%+v gives\n%v, and a search\n%v", q, got, want)
			}
			if c := got.Counts; c["completed"] != completed || c["failed"] != failed || c["running"] != running || c["all"] != completed+failed+running {
				s.t.Fatalf("the counts are %v, want %d completed, %d failed and %d running", c, completed, failed, running)
			}
			if len(got.Runs) > 0 {
				q.After = got.Runs[len(got.Runs)-1].Position
			}
		}
	}
	if f, r := s.keysIn(workflow.Failed), s.keysIn(workflow.Running); len(f) != failed || len(r) != running {
		s.t.Fatalf("listed as failed: %v; as running: %v", f, r)
	}
}

// The replicas on n1 lack the runs of the partitions that n2 leads.
func TestConsoleCountsRunsBesideABrokenLink(t *testing.T) {
	const runs = 20
	tell(t, 3, actsByKey, func(t *testing.T, s story) {
		s.start("first", 0)
		s.Cut(s.Node(0), s.Node(1))
		time.Sleep(5 * time.Second) // until both ends have noticed
		for i := range runs {
			must(t, flow.Start(t.Context(), s.Node(2), fmt.Sprint("waits-", i), 0))
		}
		if got := s.page(search{Limit: 1}).Counts["running"]; got != runs {
			t.Errorf("%d runs are counted", got)
		}
	})
}

// Each record that is read allocates, on any of the ways from the query to the store.
func TestListingCostsNoMoreWithMoreCompletedRuns(t *testing.T) {
	tell(t, 1, actsByKey, func(t *testing.T, s story) {
		allocations := func() uint64 {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s.page(search{Limit: 25})
			s.page(search{})
			s.keysIn(workflow.Failed)
			s.keysIn(workflow.Running)
			runtime.ReadMemStats(&after)
			return after.Mallocs - before.Mallocs
		}
		s.startMany("fails", 5)
		s.startMany("waits", 5)
		s.startMany("few", 300)
		few := allocations()
		s.startMany("many", 2700)
		many := allocations()
		t.Logf("%d allocations with 300 completed runs, and %d with 3,000", few, many)
		if many > 2*few {
			t.Error("the listings read completed runs")
		}
		for i := range 100 {
			s.do(flow.Free, fmt.Sprint("few-", i))
		}
		for range 2 {
			if got := s.page(search{}).Counts["completed"]; got != 2900 {
				t.Errorf("%d runs have completed, want 2900", got)
			}
			s.deploy(s.Nodes(), flow.By(actsByKey))
		}
	})
}

func TestListingFindsWhatNeedsAttention(t *testing.T) {
	tell(t, 1, actsByKey, func(t *testing.T, s story) {
		s.startMany("waits", 2)
		s.Skip(121 * time.Minute)
		s.signal("waits-1", 1) // it was overdue
		for _, way := range []string{"batch", "step", "fails", "waits-young"} {
			s.startMany(way, 1)
		}
		s.Skip(20 * time.Minute)
		ringcoretest.Eventually(t, "no try is running", func() error {
			p := s.page(search{Limit: 4})
			if p.Counts["retrying"] != 2 || p.Counts["attention"] != 4 || p.Runs[1].Task.Error != "no address 1" || p.Runs[3].Key != "waits-0" {
				return fmt.Errorf("got %+v", p)
			}
			return nil
		})
	}, insist.By(failsIfOdd))
}

func TestListingsFollowChangesOfTheCluster(t *testing.T) {
	testenv.Slow(t)
	tell(t, 3, actsByKey, func(_ *testing.T, s story) {
		s.startMany("done", 60)
		s.startMany("fails", 12)
		s.startMany("waits", 12)
		s.wantListed(60, 12, 12)
		backup := s.Backup()
		first := s.Node(0)
		for i, change := range []func(){
			func() { s.Crash(first) },
			func() { s.Restart(first); s.Settle() },
			func() { s.Join(); s.Settle() },
			func() { s.Leave(s.Node(1)) },
			func() { s.Resize(16) },
		} {
			change()
			time.Sleep(10 * time.Second)
			s.signal(fmt.Sprint("waits-", i), 1)
			s.do(flow.Free, fmt.Sprint("fails-", i))
			s.wantListed(61+i, 11-i, 11-i)
		}
		s.Restore(backup)
		s.wantListed(60, 12, 12)
		s.Skip(61 * time.Minute)
		s.wantListed(0, 0, 12)
	})
}

func TestBatchIsRetryingAlsoDuringItsRetry(t *testing.T) {
	failsThenHangs := func(ctx context.Context, run typed.Run, _ int) (int, error) {
		if run.Attempt > 1 {
			<-ctx.Done()
		}
		return 0, io.EOF
	}
	tell(t, 1, actsByKey, func(t *testing.T, s story) {
		s.startMany("batch", 1)
		time.Sleep(20 * time.Second)
		if counts := s.page(search{}).Counts; counts["retrying"] != 1 || counts["attention"] != 1 {
			t.Errorf("got %v", counts)
		}
	}, insist.By(failsThenHangs))
}

// countCost returns the allocations of a count of runs, which follow the records that it reads.
func (s story) countCost() (page, uint64) {
	s.page(search{}) // it fills the rosters
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p := s.page(search{})
	runtime.ReadMemStats(&after)
	return p, after.Mallocs - before.Mallocs
}

func TestCountCostsNoMoreWithMoreRunsThatHaveFailedOrWaitForAPermit(t *testing.T) {
	limited := insist
	limited.Limit = typed.Limit{AtOnce: 1}
	hangs := func(ctx context.Context, _ typed.Run, _ int) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	for way, state := range map[string]string{"fails": "failed", "refuses": "failed", "step": "running"} {
		t.Run(way, func(t *testing.T) {
			tell(t, 1, actsByKey, func(t *testing.T, s story) {
				s.startMany(way+"-few", 100)
				_, few := s.countCost()
				s.startMany(way+"-many", 900)
				p, many := s.countCost()
				t.Logf("%d allocations with 100 runs, and %d with 1,000", few, many)
				attention := map[string]int{"fails": 1000}[way]
				if many > 2*few || p.Counts[state] != 1000 || p.Counts["attention"] != attention {
					t.Errorf("the count reads the runs, or is wrong: %v", p.Counts)
				}
			}, limited.By(hangs))
		})
	}
}

func TestPagesRankRunsLikeASearchThatReadsThemAll(t *testing.T) {
	tell(t, 1, actsByKey, func(t *testing.T, s story) {
		for _, round := range []string{"-old", "-new"} {
			for _, way := range []string{"done", "fails", "step", "refuses", "waits"} {
				s.startMany(way+round, 4)
			}
		}
		for _, pause := range []time.Duration{500 * time.Millisecond, 20 * time.Minute} {
			s.Skip(pause)
			for q := (search{Limit: 3}); ; {
				got := s.page(q)
				want := s.page(search{Key: "-", After: q.After, Limit: q.Limit})
				if !reflect.DeepEqual(got, want) || got.Counts["retrying"] != 8 || got.Counts["attention"] != 16 {
					t.Fatalf("%+v gives\n%v, and a search\n%v", q, got, want)
				}
				if len(got.Runs) == 0 {
					break
				}
				q.After = got.Runs[len(got.Runs)-1].Position
			}
			s.deploy(s.Nodes(), flow.By(actsByKey), insist.By(failsIfOdd))
		}
	}, insist.By(failsIfOdd))
}
