package hidden

import (
	"fmt"
	"testing"
	"time"
)

type countingRunner struct{ runs int }

func (r *countingRunner) Run(*Call) (failed, fatal error) { r.runs++; return nil, nil }
func (r *countingRunner) Full() bool                      { return false }
func (r *countingRunner) Yields(time.Duration) bool       { return false }

func TestTimersOfOneInstantAreReadOnce(t *testing.T) {
	const timers = 50 * stepCalls
	h := newMapHost(t)
	q := Calls{Tx: h.open("").Tx, Partitions: 8}
	for i := range timers {
		h.must(q.At(Owner{Key: fmt.Append(nil, i)}, "", h.now, nil))
	}
	h.scanned = 0
	r, s := new(countingRunner), &Step{Lanes: map[Lane]uint64{Queue: 1}}
	for len(s.Lanes) > 0 {
		h.must(s.Do(q, r))
	}
	if r.runs != timers || h.scanned > timers*11/10 {
		t.Errorf("%d of %d timers have run, after reading %d records", r.runs, timers, h.scanned)
	}
}

func (h *mapHost) Capability(string) int { return 2 }
