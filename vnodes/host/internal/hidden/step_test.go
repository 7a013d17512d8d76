package hidden

import (
	"fmt"
	"testing"
)

type countingRunner struct{ runs int }

func (r *countingRunner) Run(Owner, []byte) (failed, fatal error) { r.runs++; return nil, nil }
func (r *countingRunner) Full() bool                              { return false }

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

// A restore into a running service brings back a message that is older than one whose answer is awaited.
func TestRestoredMessageJoinsTheEndOfABusyOutbox(t *testing.T) {
	h := newMapHost(t)
	q, to := Calls{Tx: h.open("").Tx, Partitions: 8}, Owner{Key: []byte("to")}
	old := Call{Lane: Lane(pairKey(tagOutbox, 1, 2)), Time: 5, ID: 5, Owner: to, Kind: Message, Body: []byte("old")}
	pick := func() []Call {
		s := &Step{Lanes: map[Lane]uint64{}, Send: []Lane{old.Lane}, Runs: func(uint32) bool { return true }}
		h.must(s.Do(q, nil))
		return s.Batches[0].Calls
	}
	h.must(q.Send(nil, 1, 2, to, []byte("new")))
	reply := appendID(nil, pick()[0].Number)
	h.must(q.Restore(h.scan, old.RecordKey(), old.value()))
	batch := pick()
	if ran := Delivered(batch, reply); len(batch) != 2 || len(ran) != 1 || string(ran[0].Body) != "new" {
		t.Errorf("of %+v, these count as delivered: %+v", batch, ran)
	}
}
