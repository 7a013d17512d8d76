package typed_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

type none = struct{}

// span stands for the numbers from First to Last, each a record with Padding spaces.
type span struct{ First, Last, Padding int }

var (
	fill = typed.Command[span, none]{Service: "numbers", Name: "fill"}
	drop = typed.Command[int, none]{Service: "numbers", Name: "drop"}

	countAbove = typed.Aggregate[int, int]{Service: "numbers", Name: "count", Reduce: typed.Sum[int]}
	smallest   = typed.Aggregate[none, int]{Service: "numbers", Name: "min", Reduce: func(a, b int) int { return min(a, b) }}
	sumByRest  = typed.Aggregate[int, map[int]int]{Service: "numbers", Name: "sums", Reduce: typed.GroupBy[int](typed.Sum[int])}
	largest    = typed.Aggregate[int, []int]{Service: "numbers", Name: "top", ReduceFor: func(k int) func(a, b []int) []int {
		return typed.Top(k, func(a, b int) int { return b - a })
	}}
	refusing = typed.Aggregate[none, int]{Service: "numbers", Name: "refusing", Reduce: typed.Sum[int]}
)

func ofNumber[A, R any](fn func(A, int) (R, bool)) func(A, []byte, ringcore.Record) (R, bool, error) {
	return func(args A, _ []byte, r ringcore.Record) (R, bool, error) {
		n, err := typed.Records[int]{}.Parse(r.Value)
		v, ok := fn(args, n)
		return v, ok, err
	}
}

func numberMethods(blind bool) typed.Methods {
	fill, drop := fill, drop
	fill.Blind, drop.Blind = blind, blind
	return typed.Methods{
		fill.By(func(tx *ringcore.Tx, s span) (none, error) {
			for n := s.First; n <= s.Last; n++ {
				tx.Put(fmt.Append(nil, n), fmt.Append(nil, n, strings.Repeat(" ", s.Padding)))
			}
			return none{}, nil
		}),
		drop.By(func(tx *ringcore.Tx, n int) (none, error) {
			tx.Delete(fmt.Append(nil, n))
			return none{}, nil
		}),
		countAbove.By(ofNumber(func(limit, n int) (int, bool) { return 1, n > limit })),
		smallest.By(ofNumber(func(_ none, n int) (int, bool) { return n, true })),
		sumByRest.By(ofNumber(func(divisor, n int) (map[int]int, bool) { return map[int]int{n % divisor: n}, true })),
		largest.By(ofNumber(func(_, n int) ([]int, bool) { return []int{n}, true })),
		refusing.By(func(none, []byte, ringcore.Record) (int, bool, error) {
			return 0, false, ringcore.Errorf(ringcore.CodeRefused, "not today")
		}),
	}
}

func numbers(n int, v ringcore.Vnode) ringcore.Service {
	return ringcore.Service{Name: "numbers", N: n, New: func(ringcore.Partition) ringcore.Vnode { return v }}
}

func with(s ringcore.Service) ringcore.Config {
	return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{s}}
}

// itemCounter counts the coverage items that reach a caller.
type itemCounter struct {
	typed.Caller
	items int
}

func (c *itemCounter) Cover(ctx context.Context, service string, body []byte, o ringcore.CoverOptions,
	emit func(ringcore.CoverItem) error,
) (ringcore.CoverResult, error) {
	return c.Caller.Cover(ctx, service, body, o, func(it ringcore.CoverItem) error {
		c.items++
		return emit(it)
	})
}

func TestAggregates(t *testing.T) {
	t.Parallel()
	for name, v := range map[string]ringcore.Vnode{"exact": numberMethods(false), "blind": typed.BlindMethods{Methods: numberMethods(true)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ringcoretest.Simulate(t, 3, with(numbers(3, v)), func(t *testing.T, c *ringcoretest.Cluster) {
				ctx, cl := t.Context(), c.Client(client.Config{Addrs: []string{c.Node(1).Info().Addr}})
				for i := range 20 {
					must(fill.Do(ctx, c.Node(i%3), fmt.Sprint(i), span{First: 10*i + 1, Last: 10*i + 10}))
					if n, err := countAbove.Do(ctx, c.Node((i+1)%3), 0); n != 10*i+10 || err != nil {
						t.Fatalf("count right after write %d: %d, %v", i, n, err)
					}
				}
				stopped := c.Node(0)
				c.Stop(stopped)
				must(drop.Do(ctx, c.Node(0), "0", 1))
				must(drop.Do(ctx, c.Node(0), "19", 200))
				checkNumbers(t, typed.Client(cl))
				checkNumbers(t, c.Restart(stopped)) // it has missed the deletes

				ringcoretest.Eventually(t, "with leaders, the vnodes reduce", func() error {
					counter := &itemCounter{Caller: c.Node(0)}
					must(countAbove.Do(ctx, counter, 0))
					if name == "exact" && counter.items > 8 {
						return fmt.Errorf("%d items were sent, want one per partition", counter.items)
					}
					return nil
				})
			})
		})
	}
}

// checkNumbers expects the numbers from 2 to 199.
func checkNumbers(t *testing.T, on typed.Caller) {
	t.Helper()
	ctx := t.Context()
	for limit, want := range map[int]int{0: 198, 190: 9, 199: 0} {
		if got, err := countAbove.Do(ctx, on, limit); got != want || err != nil {
			t.Errorf("count above %d: %d, %v, want %d", limit, got, err, want)
		}
	}
	if got, err := smallest.Do(ctx, on, none{}); got != 2 || err != nil {
		t.Errorf("minimum: %d, %v", got, err)
	}
	if got, err := sumByRest.Do(ctx, on, 2); !maps.Equal(got, map[int]int{0: 9900, 1: 9999}) || err != nil {
		t.Errorf("sums of even and odd: %v, %v", got, err)
	}
	if got, err := largest.Do(ctx, on, 3); !slices.Equal(got, []int{199, 198, 197}) || err != nil {
		t.Errorf("top three: %v, %v", got, err)
	}
	for want, g := range map[string]typed.Aggregate[none, int]{
		"not today":             refusing,
		"there is no aggregate": {Service: "numbers", Name: "unknown", Reduce: typed.Sum[int]},
		"has no Reduce":         {Service: "numbers", Name: "min"},
		"decode a int":          {Service: "numbers", Name: "count", Reduce: typed.Sum[int]},
	} {
		if _, err := g.Do(ctx, on, none{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", g.Name, err, want)
		}
	}
}

// interrupted is a vnode whose scan fails twice before its second item: when it is read ahead, which is thrown away,
// and on its stream. The second time it calls between.
type interrupted struct {
	typed.Methods
	scans   atomic.Int32 // that have reached a second item
	between func()
}

func (v *interrupted) Cover(tx *ringcore.Tx, req []byte, emit func(ringcore.Item) error) error {
	items := 0
	return v.Methods.Cover(tx, req, func(it ringcore.Item) error {
		if items++; items == 2 && v.scans.Add(1) <= 2 {
			if v.scans.Load() == 2 {
				v.between()
			}
			return errors.New("interrupted")
		}
		return emit(it)
	})
}

// A record that was counted is deleted before the scan resumes, so that ranges split from the first
// key again would have other bounds.
func TestResumedAggregateCountsEachRecordOnce(t *testing.T) {
	t.Parallel()
	v := &interrupted{Methods: numberMethods(false)}
	ringcoretest.Simulate(t, 1, with(numbers(1, v)), func(t *testing.T, c *ringcoretest.Cluster) {
		node := c.Node(0)
		v.between = func() { must(drop.Do(t.Context(), node, "k", 1)) }
		must(fill.Do(t.Context(), node, "k", span{1, 9, 300 << 10}))
		if got, err := sumByRest.Do(t.Context(), node, 1); got[0] != 45 || err != nil || v.scans.Load() < 2 {
			t.Errorf("sum: %v, %v, want 45; %d scans", got, err, v.scans.Load())
		}
	})
}

func TestAggregateIsNeverPartial(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 2, with(numbers(1, numberMethods(false))), func(t *testing.T, c *ringcoretest.Cluster) {
		for i := range 20 {
			must(fill.Do(t.Context(), c.Node(0), fmt.Sprint(i), span{First: i, Last: i}))
		}
		c.Stop(c.Node(1))
		if n, err := countAbove.Do(t.Context(), c.Node(0), 0); n != 0 || !errors.Is(err, ringcore.ErrUnavailable) {
			t.Errorf("count without half of the partitions: %d, %v", n, err)
		}
	})
}

func TestAggregatesKeepTheLawsOfCoverage(t *testing.T) {
	t.Parallel()
	vnodetest.Run(t, numbers(3, numberMethods(false)), vnodetest.Inputs{
		Commands: []ringcore.Call{must(fill.Call("k", span{First: 1, Last: 5})), must(drop.Call("k", 4))},
		Covers:   [][]byte{must(countAbove.Body(2)), must(largest.Body(2))},
	})
}

func TestTopEqualsSorting(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for k := 1; k < 60; k++ {
		top := typed.Top(k, cmp.Compare[int])
		var all []int
		var halves [2][]int
		for range 50 {
			n, h := random.IntN(30), random.IntN(2)
			all, halves[h] = append(all, n), top(halves[h], []int{n})
		}
		slices.Sort(all)
		if got, want := top(halves[0], halves[1]), all[:min(k, 50)]; !slices.Equal(got, want) {
			t.Errorf("top %d: %v, want %v", k, got, want)
		}
	}
}
