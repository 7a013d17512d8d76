package tries

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// DefaultGrace leaves time for the rest of a stop, within the minute that the files in deploy/ allow. It also ends
// before the 30 seconds that Kubernetes allows by default, and that the console waits for a drain.
const DefaultGrace = 25 * time.Second

const (
	awaitPause    = 20 * time.Millisecond
	progressEvery = 5 * time.Second
)

// Finisher is a node's Admin, as the command line uses it at a stop signal.
type Finisher interface {
	// FinishTasks starts no more tasks. If running ones need the node, it drains it. It waits as Table.Await does.
	FinishTasks(ctx context.Context) error
}

// Hold turns the refusal of new tries on or off.
func (t *Table) Hold(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !on && t.Ctx.Err() == nil:
		t.heldSince = time.Time{}
	case on && t.heldSince.IsZero():
		t.heldSince = time.Now()
	}
}

// Held reports whether new tries are refused.
func (t *Table) Held() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.held()
}

func (t *Table) held() bool { return !t.heldSince.IsZero() || t.suspension.lasts() }

// Running counts the tries that a stop would interrupt.
func (t *Table) Running() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running
}

// Grace is the longest that Await waits.
func (t *Table) Grace() time.Duration { return max(t.cfg.Grace, 0) }

// GraceLeft is how much longer Await would wait.
func (t *Table) GraceLeft() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Until(t.heldSince.Add(t.Grace()))
}

// Await returns when no try runs, the hold has ended, or it has lasted for the grace. It fails only if ctx ends first.
func (t *Table) Await(ctx context.Context) error {
	var logged time.Time
	for {
		running, left := t.Running(), t.GraceLeft()
		switch {
		case running == 0 || !t.Held():
			return nil
		case left <= 0:
			t.cfg.Logger.Warn("tasks have outlasted --task-grace, and a stop interrupts them", "tasks", running)
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("still runs tasks (%d), and a stop would interrupt them", running)
		case time.Since(logged) >= progressEvery:
			t.cfg.Logger.Info("waiting for running tasks", "tasks", running, "at_most", left.Round(time.Second))
			logged = time.Now()
		}
		system.Sleep(ctx, awaitPause)
	}
}
