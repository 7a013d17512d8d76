package calls

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// parkAsOlder parks a timer as a version does that neither names it nor knows state.named.
func parkAsOlder(store Store, key, name string, since uint64) {
	c := Call{Lane: hidden.Parked, Time: since, ID: since, Owner: hidden.Owner{Key: []byte(key)}, Kind: Timer, Name: name}
	store.change(func(s *state) {
		s.count(&c, 1, len(c.RecordKey())+len(c.Value()))
		s.named = 0
	})
	store.Tx.Put(c.RecordKey(), c.Value())
}

func TestTimersThatAnOlderVersionHasParkedAreCancelled(t *testing.T) {
	const timers = 300
	h := hiddentest.New()
	store, name := Store{Tx: h.Tx(), Partitions: 8}, strings.Repeat("n", 2*namingBytes/timers) // too many for one command
	for i := range timers {
		parkAsOlder(store, fmt.Sprint(i), name, uint64(1+i))
	}
	parkAsOlder(store, fmt.Sprint(timers-1), name, timers+1) // it was set and parked again
	h.Scanned = 0
	for i := timers - 1; i >= 0; i-- {
		must(t, store.DeleteNamed(hidden.Owner{Key: fmt.Append(nil, i)}, name))
		if left := store.state().Parked; left != int64(i) {
			t.Fatalf("%d are parked after the cancellation of number %d", left, i)
		}
	}
	if h.Scanned > 10*timers {
		t.Errorf("%d records were read", h.Scanned)
	}
}
