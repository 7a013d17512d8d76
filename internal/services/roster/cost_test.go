package roster

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func failedRuns(n int) *Roster {
	r := New(Limits{Bytes: math.MaxInt32})
	for i := range n {
		head := Head{Workflow: []byte("w"), State: []byte("failed"), Started: int64(i), Traits: Traits{Failure: Unexpected}}
		r.Add(fmt.Append(nil, i), head)
	}
	return r
}

// countCost returns the CPU time of a count that also names the newest run.
func countCost(r *Roster) time.Duration {
	q := &Query{Need: func(Class) Need { return Newest }, Counts: true, Newest: 1}
	began := system.CPUTime()
	counts := 0
	for ; system.CPUTime()-began < 20*time.Millisecond; counts += 100 {
		for range 100 {
			r.Select(q, nil)
		}
	}
	return (system.CPUTime() - began) / time.Duration(counts)
}

func TestCountOfTenTimesTheFailedRunsTakesAtMostTwiceTheCPU(t *testing.T) {
	testenv.Long(t)
	few, many := failedRuns(2000), failedRuns(20000)
	forFew, forMany := time.Hour, time.Hour
	for range 7 { // the best of several, since other work may disturb each
		forFew = min(forFew, countCost(few))
		forMany = min(forMany, countCost(many))
	}
	if forMany > 2*forFew {
		t.Errorf("a count takes %v at 2,000 runs, and %v at 20,000", forFew, forMany)
	}
}
