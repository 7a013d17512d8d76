package calls

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func namedTask(key string, due uint64) *Call {
	body := header.Header{Marks: header.Task, Envelope: header.Envelope{Name: []byte("n")}}.Wrap(nil)
	return &Call{Lane: hidden.Tasks, Time: due, Owner: hidden.Owner{Key: []byte(key)}, Kind: Task, Body: body}
}

func wantOnlyCounts(t *testing.T, h *hiddentest.Partition) {
	t.Helper()
	must(t, Store{Tx: h.Tx()}.eachUnder(nil, func(key, _ []byte) {
		if string(key) != hidden.StateKey {
			t.Errorf("%.80q is left", key)
		}
	}))
}

func TestPurgesDoNotReadAllCalls(t *testing.T) {
	const keys = 300
	h := hiddentest.New()
	store := Store{Tx: h.Tx(), Partitions: 8}
	long := strings.Repeat("k", 2*catalogBytes/keys) // too many for one command
	for i := range keys {
		must(t, store.Put(namedTask(fmt.Sprint(long, i), 1)))
	}
	h.Scanned = 0
	for i := keys - 1; i >= 0; i-- {
		must(t, store.Purge(hidden.Owner{Key: fmt.Append(nil, long, i)}, func(*Call) {}))
		if left := store.Counts().Tasks; left != int64(i) {
			t.Fatalf("%d tasks are left after the purge of number %d", left, i)
		}
	}
	if h.Scanned > 10*keys {
		t.Errorf("%d records were read", h.Scanned)
	}
	wantOnlyCounts(t, h)
}

func TestTasksThatAnOlderVersionHasMovedAreFound(t *testing.T) {
	h := hiddentest.New()
	store := Store{Tx: h.Tx(), Partitions: 8}
	must(t, store.Purge(hidden.Owner{Key: []byte("other")}, func(*Call) {}))
	canceled := namedTask("canceled", 1)
	purged := namedTask("purged", 1)
	for _, c := range []*Call{canceled, purged} {
		must(t, store.Put(c))
		store.Tx.Delete(c.RecordKey())
		c.Time++
		store.Tx.Put(c.RecordKey(), c.Value())
	}
	store.change(func(s *state) { s.catalog = catalogUnused })

	if _, there, err := store.TakeTask(canceled.Owner, "n"); !there {
		t.Errorf("the task was not found by its name: %v", err)
	}
	must(t, store.Purge(canceled.Owner, func(*Call) {}))
	must(t, store.Purge(purged.Owner, func(*Call) {}))
	wantOnlyCounts(t, h)
}
