package node

import (
	"testing"
	"time"
)

// A node holds its mutex while it closes a core, so no goroutine of the core may wait for it.
func TestCoreStopsWhileTheNodeIsLocked(t *testing.T) {
	t.Parallel()
	n1 := testNode(t, Config{Name: "n1", Partitions: 8})
	n2 := testNode(t, Config{Name: "n2", Partitions: 8})
	if err := n2.StageJoin(t.Context(), n1.Info().Addr, false); err != nil {
		t.Fatal(err)
	}
	n2.mu.Lock()
	defer n2.mu.Unlock()
	if err := n1.view.CommitPlan(t.Context(), n1.core.Load().meta.State().PlanBasis()); err != nil {
		t.Fatal(err)
	}
	settled(t, n1, n2)
	c, stopped := n2.core.Load(), make(chan struct{})
	go func() {
		c.cancelTasks()
		c.tasks.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-time.After(20 * time.Second):
		t.Error("the core's goroutines do not end")
	}
}
