// Package residents bounds the functions of workflows that wait in a node's memory between their steps.
//
// Each vnode has a [Set], and all sets of a host share a [Budget]. A function that finds no room is refused, and its run
// is replayed instead. No function pushes another out: under more active runs than places, each would then lose its place
// before its next step. Room comes from sweeps, which remove idle functions sooner while the budget is crowded.
//
// A function's size is only an estimate, and decoded values may take many times their stored size. So while the heap is
// really short, no function stays.
//
// The package starts no goroutine and reads no clock. Whoever removes a function from a set dismisses it.
package residents

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// The bounds of a host. A process with less than 4 GiB gives a sixteenth of its memory.
const (
	mostFunctions = 4096
	mostBytes     = 256 << 20
)

// SweepEvery is the time between two sweeps of a set that is not empty.
const SweepEvery = 5 * time.Second

// A function is removed by the last of so many sweeps without a command. After ten minutes, even the replay of a full
// journal is a tiny share of the time.
const (
	idleSweeps    = int(10 * time.Minute / SweepEvery)
	crowdedSweeps = 2
)

// Budget is the room of a host. It is safe for concurrent use.
type Budget struct {
	mu        sync.Mutex
	functions int
	bytes     int64
	limit     int64 // of bytes
}

// NewBudget returns the room of a host in this process.
func NewBudget() *Budget { return &Budget{limit: min(mostBytes, memory.Allowed()/16)} }

func (b *Budget) take(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.functions == mostFunctions || b.bytes+bytes > b.limit {
		return false
	}
	b.functions++
	b.bytes += bytes
	return true
}

func (b *Budget) give(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.functions--
	b.bytes -= bytes
}

// crowded reports whether over half of the room is taken.
func (b *Budget) crowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.functions > mostFunctions/2 || b.bytes > b.limit/2
}

// Key identifies a run.
type Key struct{ Bucket, Key string }

// Set is the functions of one vnode. Only the vnode's worker uses it.
type Set struct {
	budget *Budget
	places map[Key]*place
}

type place struct {
	function txstate.Resident
	bytes    int64
	sweeps   int // since its last command
}

// NewSet returns an empty set.
func NewSet(b *Budget) *Set { return &Set{budget: b, places: make(map[Key]*place)} }

// Len returns the number of functions.
func (s *Set) Len() int { return len(s.places) }

// Put adds the function of a key that has none, if there is room.
func (s *Set) Put(key Key, function txstate.Resident, bytes int64) bool {
	fits := !memory.HeapIsShort() && s.budget.take(bytes)
	if fits {
		s.places[key] = &place{function: function, bytes: bytes}
	}
	return fits
}

// Take removes the function of a key. It returns nil if there is none.
func (s *Set) Take(key Key) txstate.Resident {
	p := s.places[key]
	if p == nil {
		return nil
	}
	delete(s.places, key)
	s.budget.give(p.bytes)
	return p.function
}

// Expire has the next sweep remove the function of a key.
func (s *Set) Expire(key Key) {
	if p := s.places[key]; p != nil {
		p.sweeps = idleSweeps
	}
}

// Sweep removes the functions that have been idle for too long, or all if the heap is short.
func (s *Set) Sweep() map[Key]txstate.Resident {
	if memory.HeapIsShort() {
		return s.Clear()
	}
	if s.budget.crowded() {
		return s.sweep(crowdedSweeps)
	}
	return s.sweep(idleSweeps)
}

// Clear removes all functions.
func (s *Set) Clear() map[Key]txstate.Resident { return s.sweep(0) }

func (s *Set) sweep(most int) map[Key]txstate.Resident {
	removed := make(map[Key]txstate.Resident)
	for key, p := range s.places {
		p.sweeps++
		if p.sweeps >= most {
			removed[key] = s.Take(key)
		}
	}
	return removed
}
