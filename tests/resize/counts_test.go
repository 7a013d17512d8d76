package resize

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// After a resize each partition counts its calls again. With one replica, some are not yet durable at that moment.
func TestRecountIncludesCallsThatAreNotYetDurable(t *testing.T) {
	t.Parallel()
	type none = struct{}
	set := typed.Command[none, none]{Service: "alarms", Name: "set"}
	alarms := typed.Service("alarms", set.By(func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, set.At(tx, "again", tx.Now().Add(time.Hour), none{})
	}))
	cfg := node.Config{Replicas: 1, WithoutKV: true, Services: []ringcore.Service{alarms}}
	simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		n := c.Node(0)
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.CommitTime = 20 * time.Millisecond })
		const timers = 1000
		var callers sync.WaitGroup
		for i := range timers {
			callers.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				if _, err := set.Do(t.Context(), n, fmt.Sprint(i), none{}); err != nil {
					t.Error(err)
				}
			})
		}
		c.Resize(16)
		callers.Wait()
		c.AwaitIdle()
		if counted := c.Pending("alarms").Timers; counted != timers {
			t.Errorf("%d timers are counted, want %d", counted, timers)
		}
	})
}
