package hidden

import (
	"fmt"
	"strings"
	"testing"
)

// parkAsOlder parks a timer as a version does that neither names it nor knows state.named.
func parkAsOlder(q Calls, key, name string, since uint64) {
	c := Call{Lane: parked, Time: since, ID: since, Owner: Owner{Key: []byte(key)}, Kind: Timer, Name: name}
	q.change(func(s *state) {
		s.count(parked, 1, len(c.RecordKey())+len(c.value()))
		s.named = 0
	})
	q.Tx.Put(c.RecordKey(), c.value())
}

func TestTimersThatAnOlderVersionHasParkedAreCancelled(t *testing.T) {
	const timers = 300
	h := newMapHost(t)
	q, name := Calls{Tx: h.open("").Tx, Partitions: 8}, strings.Repeat("n", 2*namingBytes/timers) // too many for one command
	for i := range timers {
		parkAsOlder(q, fmt.Sprint(i), name, uint64(1+i))
	}
	parkAsOlder(q, fmt.Sprint(timers-1), name, timers+1) // it was set and parked again
	h.scanned = 0
	for i := timers - 1; i >= 0; i-- {
		h.must(q.Cancel(Owner{Key: fmt.Append(nil, i)}, name))
		if left := q.state().Parked; left != int64(i) {
			t.Fatalf("%d are parked after the cancellation of number %d", left, i)
		}
	}
	if h.scanned > 10*timers {
		t.Errorf("%d records were read", h.scanned)
	}
}

func TestRestoredTimerKeepsItsNameUnique(t *testing.T) {
	h := newMapHost(t)
	q, o := Calls{Tx: h.open("").Tx, Partitions: 8}, Owner{Key: []byte("k")}
	old := Call{Lane: parked, Time: 5, ID: 5, Owner: o, Kind: Timer, Name: "t"}
	h.must(q.Restore(h.scan, old.RecordKey(), old.value()))
	h.must(q.At(o, "t", h.now, nil))
	h.must(q.Restore(h.scan, old.RecordKey(), old.value()))
	if s := q.state(); s.Timers != 1 || s.Parked != 0 {
		t.Errorf("%+v", s.Counts)
	}
}

// That version would otherwise run the message in the service that has sent it.
func TestOlderVersionCannotRunAnUnsentMessage(t *testing.T) {
	body := unsentBody(1, Owner{Key: []byte("to")}, []byte("command"))
	if m := newMapHost(t).open(""); !Is(body) || m.RunChore(body) == nil {
		t.Error("it does not fail as a chore")
	}
}
