package entities

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Each replica in turn loses its records and is filled again. No command follows, so the timer is known only from
// the copies.
func TestFilledSlotsRunTheirTimers(t *testing.T) {
	d := new(diary)
	cfg := config(3, d.vnode)
	cfg.Storage = "memory"
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		due := time.Now().Add(2 * time.Minute)
		d.run(t, c, "k", func(tx *ringcore.Tx) error { return note.At(tx, "t", due, "due") })
		time.Sleep(time.Minute) // the leader drops the entry
		for _, n := range c.Nodes() {
			c.Restart(n)
			c.AwaitHealthy()
		}
		time.Sleep(time.Until(due) + 10*time.Second)
		if late := wantNotes(t, c, "k", "due")[0].At.Sub(due); late < 0 || late > time.Second {
			t.Errorf("the timer is %v late", late)
		}
	})
}

// A replica without its log enters a new term, of which an idle leader hears nothing.
func TestNodeWithoutDiskIsSoonReadyAmongIdleLeaders(t *testing.T) {
	testenv.Slow(t)
	d := new(diary)
	cfg := config(3, d.vnode)
	cfg.Storage = "memory"
	cfg.Partitions = 64
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		for i := range 4 * cfg.Partitions {
			d.run(t, c, fmt.Sprint(i), func(tx *ringcore.Tx) error {
				tx.Put(tx.Key(), []byte("stored"))
				return nil
			})
		}
		for _, n := range c.Nodes() {
			time.Sleep(10 * time.Second)
			c.Must(n.Shutdown(t.Context(), nil))
			restarted := c.Restart(n)
			testcluster.Within(t, 5*time.Second, "the node is ready", func() error {
				if ready, checks := restarted.Admin().Ready(); !ready {
					return fmt.Errorf("%+v", checks)
				}
				return nil
			})
		}
	})
}
