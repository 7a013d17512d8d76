package entities

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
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
