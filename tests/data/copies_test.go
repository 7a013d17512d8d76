package data

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

type blindRegister struct{ testcluster.Register }

func (blindRegister) Blind([]byte) bool { return true }

// ringcore explain shows these copies.
func TestCopyThatIsNotDurableIsNotShown(t *testing.T) {
	register := ringcore.Service{Name: "register", New: func(ringcore.Partition) ringcore.Vnode { return new(blindRegister) }}
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{register}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		key, slow := []byte("k"), c.Node(2)
		shows := func(value string) bool {
			held := slow.Parts().Vnodes.Copies(register.Name, slow.Locate("", key), key)
			return len(held) == 1 && held[0].Record != nil && string(held[0].Record.Value) == value
		}
		write := func(value string) {
			_, err := c.Node(0).Command(t.Context(), register.Name, ringcore.Call{Key: key, Body: []byte(value)})
			c.Must(err)
			time.Sleep(200 * time.Millisecond)
		}
		write("old")
		c.Machine(slow).SetDisk(func(d *sim.Disk) { d.Hung = true })
		write("new")
		if !shows("old") {
			t.Error("a hung disk does not show the record that it has")
		}
		c.Machine(slow).HealDisk()
		time.Sleep(time.Second)
		if !shows("new") {
			t.Error("the disk does not show the record that it has synced")
		}
	})
}
