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
	if c == nil || c.tries.Leading() == 0 {
		return nil
	}
	c.tries.Hold(true)
	c.vnodes().WakeDeferred()
	return c.tries.AwaitResignation(ctx)
}

// LetOthersResign has the calls on other nodes return if this one takes their majority away, and waits for at most the grace. It is
// the last step before a planned stop, and not a part of the drain, which may last for hours. Only its first call does anything.
func (n *Node) LetOthersResign(ctx context.Context) {
	asked := n.othersAsked.Swap(true)
	c := n.core.Load()
	if asked || c == nil || n.closing.Load() {
		return
	}
	c.vnodes().AskBeforeStop(ctx)
}

// letOthersResignBriefly is for Close, which nothing can cancel. The stop is a planned one if the node drains.
func (n *Node) letOthersResignBriefly() {
	if c := n.core.Load(); c == nil || !c.tries.Held() || n.failure.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), resignation.ShortGrace)
	defer cancel()
	n.LetOthersResign(ctx)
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
