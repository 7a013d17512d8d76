package data

import (
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes"
)

// sleeper sleeps for as long as a command says, and stores any other command.
type sleeper struct{ testcluster.Highest }

func (s sleeper) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if d, err := time.ParseDuration(string(cmd)); err == nil {
		time.Sleep(d)
		return nil, nil
	}
	return s.Highest.Command(tx, cmd)
}

// A node's deadline must not be later than its caller's. A blind command that ran in between would replace what the
// caller has written elsewhere since.
func TestBlindCommandDoesNotRunAfterItsCallerGaveUp(t *testing.T) {
	cfg := node.Config{Partitions: 8, Services: []vnodes.Service{testcluster.Service("s", 0, sleeper{})}}
	giveUp := func(t *testing.T, c *cluster, cl *client.Client, busyFor string) {
		n, key := c.Node(0), []byte("k")
		var busy sync.WaitGroup
		busy.Go(func() {
			_, err := n.Command(t.Context(), "s", wire.Call{Key: key, Body: []byte(busyFor)})
			c.Must(err)
		})
		_, err := cl.Command(t.Context(), "s", client.Call{Key: key, Body: []byte("1"), Blind: true})
		c.WantError(err)
		busy.Wait()
		time.Sleep(time.Second)
		if got, err := n.Query(t.Context(), "s", wire.Call{Key: key}); err != nil || len(got) > 0 && string(got) != "0" {
			t.Errorf("the key holds %q, %v", got, err)
		}
	}
	subStory(t, "time in transit", 1, cfg, func(t *testing.T, c *cluster) {
		c.World().SetLink(c.ClientMachine(), c.Machine(c.Node(0)), sim.Link{Delay: 8 * time.Millisecond, Steady: true})
		giveUp(t, c, c.Client(client.Config{Timeout: 200 * time.Millisecond}), "204ms")
	})
	subStory(t, "time to connect", 1, cfg, func(t *testing.T, c *cluster) {
		cl := c.Client(client.Config{Timeout: 200 * time.Millisecond})
		n := c.Restart(c.Node(0))
		c.Pause(n)
		time.AfterFunc(100*time.Millisecond, func() { c.Resume(n) })
		giveUp(t, c, cl, "250ms")
	})
}
