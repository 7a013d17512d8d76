package worker

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// slots counts the functions of one service's tries.
//
// Go cannot stop a goroutine. So a function that still runs returnTime after its context has ended is said to hang, and loses its
// slot, as it would on a node. It keeps its memory and its connections, and so the worker ends once such functions outnumber
// the slots.
type slots struct {
	total   int
	changed chan struct{} // wakes the poller

	mu       sync.Mutex // guards the rest
	busy     int
	reserved int            // for sequels that may come with the answers to reports
	hung     map[string]int // by task
}

func newSlots(total int) *slots {
	return &slots{total: total, changed: make(chan struct{}, 1), hung: make(map[string]int)}
}

// take occupies a slot for a function that runs with ctx, and calls onHang if that hangs. returned must follow the function.
func (s *slots) take(ctx context.Context, task string, onHang func()) (returned func()) {
	s.add(task, 1, 0)
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { // it ends with the function
		select {
		case <-done:
			s.add(task, -1, 0)
		case <-time.After(returnTime):
			s.add(task, -1, 1)
			onHang()
			<-done
			s.add(task, 0, -1)
		}
	})
	return func() {
		close(done)
		if stop() {
			s.add(task, -1, 0)
		}
	}
}

func (s *slots) add(task string, busy, hung int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy += busy
	s.hung[task] += hung
	if s.hung[task] == 0 {
		delete(s.hung, task)
	}
	if busy <= 0 {
		system.Wake(s.changed)
	}
}

// running counts the functions that have a slot.
func (s *slots) running() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.busy
}

func (s *slots) free() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.total-s.busy-s.reserved, 0)
}

// reserve keeps the slot of a function that is about to return it, and reports whether it has. It does so only while another slot
// is free. A full worker may have tasks waiting for it, and those go first. unreserve must follow.
func (s *slots) reserve() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	spare := s.busy+s.reserved < s.total
	if spare {
		s.reserved++
	}
	return spare
}

func (s *slots) unreserve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved--
	system.Wake(s.changed)
}

// hanging counts the functions that hang, by task and in all.
func (s *slots) hanging() (byTask map[string]int, all int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.hung) == 0 {
		return nil, 0
	}
	for _, n := range s.hung {
		all += n
	}
	return maps.Clone(s.hung), all
}
