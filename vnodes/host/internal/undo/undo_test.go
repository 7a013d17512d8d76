package undo

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

// Snapshots are taken and released in any order, while changes are under way. A version is told by its time.
func TestSnapshotsEqualCopies(t *testing.T) {
	type reader struct {
		*Snapshot
		want map[string]uint64
	}
	r := testenv.Rand(t)
	l := Log{Budget: &Budget{Limit: 1 << 30}}
	keys := []string{"a", "b", "c", "d", "e"}
	store, durable := map[string]uint64{}, map[string]uint64{}
	var readers []reader
	for range 3000 {
		switch step := r.IntN(6); {
		case step == 0:
			key := keys[r.IntN(len(keys))]
			l.Begin(&Change{[]Version{{Key: key, Record: vnodes.Record{Stamp: vnodes.Stamp{Time: store[key]}}, Size: 1}}})
			store[key]++
		case step <= 2 && len(l.pending) > 0:
			durable[l.pending[0].Replaced[0].Key]++
			l.End(l.pending[0])
		case step <= 4 && len(readers) < 6:
			readers = append(readers, reader{l.Take(), maps.Clone(durable)})
		case len(readers) > 0:
			i := r.IntN(len(readers))
			readers[i].Release()
			readers = slices.Delete(readers, i, i+1)
		}
		for _, s := range readers {
			for _, key := range keys {
				got := store[key]
				if v, ok := s.Replaced([]byte(key)); ok {
					got = v.Record.Stamp.Time
				}
				if got != s.want[key] {
					t.Fatalf("%s has version %d, want %d", key, got, s.want[key])
				}
			}
		}
	}
	for _, s := range readers {
		s.Release()
	}
	if l.InUse() || l.Budget.used.Load() != 0 {
		t.Errorf("in use: %v, with %d bytes", l.InUse(), l.Budget.used.Load())
	}
}

func TestOldestSnapshotIsGivenUpForMemory(t *testing.T) {
	l := Log{Budget: &Budget{Limit: 100, Exceeded: errors.New("too old")}}
	write := func(key string) {
		c := &Change{[]Version{{Key: key, Size: 60}}}
		l.Begin(c)
		l.End(c)
	}
	older := l.Take()
	defer older.Release()
	write("a")
	write("a")
	if v, _ := older.Replaced([]byte("a")); v.Err != nil {
		t.Error("one key has counted twice")
	}
	newer := l.Take()
	defer newer.Release()
	write("b")
	if v, _ := older.Replaced([]byte("c")); v.Err == nil {
		t.Error("the older one can be read")
	}
	if v, ok := newer.Replaced([]byte("b")); !ok || v.Err != nil {
		t.Errorf("the newer one: %v, %v", ok, v.Err)
	}
}

func TestLogThatKeepsMostGivesWay(t *testing.T) {
	budget := &Budget{Limit: 100, Exceeded: errors.New("too old")}
	keep := func(size int) *Snapshot {
		l := &Log{Budget: budget}
		s, c := l.Take(), &Change{[]Version{{Key: "k", Size: size}}}
		l.Begin(c)
		l.End(c)
		return s
	}
	small, large := keep(10), keep(85)
	for range 100 {
		keep(1).Release()
	}
	last := keep(20)
	for s, lost := range map[*Snapshot]bool{small: false, large: true, last: false} {
		if _, err := s.Outdated(); (err != nil) != lost {
			t.Errorf("a snapshot that is to be lost: %v; it has %v", lost, err)
		}
	}
	if len(budget.holders) > 20 {
		t.Errorf("%d logs are remembered", len(budget.holders))
	}
}
