package residents

import (
	"strconv"
	"testing"
)

type function struct{}

func (function) Dismiss() <-chan struct{} { return nil }

// fill puts functions of a size into s until one is refused.
func fill(s *Set, bytes int64) {
	for s.Len() <= mostFunctions && s.Put(Key{Key: strconv.Itoa(s.Len())}, function{}, bytes) {
	}
}

func TestSetsShareTheBoundsOfTheirBudget(t *testing.T) {
	for bytes, want := range map[int64]int{1: mostFunctions, 1 << 20: 256} {
		budget := &Budget{limit: mostBytes}
		first, second := NewSet(budget), NewSet(budget)
		fill(first, bytes)
		fill(second, bytes)
		if first.Len() != want || second.Len() != 0 {
			t.Errorf("functions of %d bytes: the sets have %d and %d, want %d and 0", bytes, first.Len(), second.Len(), want)
		}
		removed := first.Clear()
		fill(second, bytes)
		if len(removed) != want || second.Len() != want {
			t.Errorf("functions of %d bytes: %d have left, and %d have taken their places; want %d", bytes, len(removed), second.Len(), want)
		}
	}
}

func TestIdleFunctionsMakeRoomSoonerInACrowd(t *testing.T) {
	s := NewSet(&Budget{limit: mostBytes})
	fill(s, 1)
	active := Key{Key: "0"}
	for range crowdedSweeps {
		s.Put(active, s.Take(active), 1)
		s.Sweep()
	}
	if s.Len() != 1 {
		t.Fatalf("%d functions are left, want the active one", s.Len())
	}
	sweeps := 1
	for s.Len() > 0 && sweeps <= idleSweeps {
		s.Sweep()
		sweeps++
	}
	if sweeps != idleSweeps {
		t.Errorf("the last function has left after %d sweeps, want %d", sweeps, idleSweeps)
	}
}
