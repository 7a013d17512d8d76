package node

import (
	"context"
	"fmt"
	"sync"

	"github.com/ringcore/ringcore/internal/services/resignation"
)

// This file has what a planned stop owes to the calls of WhileLeading.

// Resign has this node's calls return, for a stop that does not wait for tasks.
func (n *Node) Resign(ctx context.Context) error {
	c := n.core.Load()
	if c == nil {
		return nil
	}
	n.resigned.Store(true)
	if c.tries.Leading() == 0 {
		return nil
	}
	c.tries.Hold(true)
	c.vnodes().WakeDeferred()
	return c.tries.AwaitResignation(ctx)
}

// letOthersResign has the calls on other nodes return if this one takes their majority away. It is the last step before a planned
// stop, and not a part of the drain, which may last for hours. The calls share the grace of the stop, but always get a moment.
func (n *Node) letOthersResign(ctx context.Context) {
	n.othersAsked.Do(func() {
		c := n.core.Load()
		if c == nil || n.closing.Load() || n.failure.Load() != nil {
			return
		}
		if planned := n.resigned.Load() || c.tries.Held(); !planned {
			return
		}
		c.tries.Hold(true)
		c.vnodes().AskBeforeStop(ctx, max(c.tries.GraceLeft(), min(resignation.ShortGrace, c.tries.Grace())))
	})
}

// failedSaves collects the errors of the calls that resign during Shutdown.
type failedSaves struct {
	mu    sync.Mutex
	begun bool
	first error
	count int
}

func (s *failedSaves) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = true
}

func (s *failedSaves) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun {
		return
	}
	if s.first == nil {
		s.first = err
	}
	s.count++
}

func (s *failedSaves) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count > 1 {
		return fmt.Errorf("%w (and so have %d more calls)", s.first, s.count-1)
	}
	return s.first
}
