package tries

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// A call of a vnode's WhileLeading is no try, but a drain, a stop and a demotion treat it like one: they let none begin, and
// wait for those that run. Such a call ends within the grace, because the host asks it to resign when the table is held.

// BeginLeading counts a call, unless the table is held. EndLeading must follow.
func (t *Table) BeginLeading() (allowed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.held() {
		return false
	}
	t.leading++
	return true
}

// EndLeading notes that nobody need wait for a call any longer.
func (t *Table) EndLeading() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leading--
}

// Leading counts the calls that a stop would interrupt.
func (t *Table) Leading() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leading
}

// AwaitResignation returns when no call runs, or the hold has ended. It fails only if ctx ends first.
func (t *Table) AwaitResignation(ctx context.Context) error {
	if n := t.Leading(); n > 0 {
		t.cfg.Logger.Info("waiting for WhileLeading to return", "partitions", n, "at_most", t.Grace())
	}
	for t.Leading() > 0 && t.Held() {
		if !system.Sleep(ctx, awaitPause) {
			return fmt.Errorf("still runs WhileLeading (%d), and a stop would interrupt it", t.Leading())
		}
	}
	return nil
}
