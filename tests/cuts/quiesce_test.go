package cuts

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/storage"
)

func holdAll(c *testcluster.Cluster) (release func()) {
	var each []func()
	for _, n := range c.Nodes() {
		each = append(each, n.Parts().Vnodes.HoldSpanning())
	}
	return func() {
		for _, release := range each {
			release()
		}
	}
}

func allQuiescent(c *testcluster.Cluster) error {
	for _, n := range c.Nodes() {
		if slots := n.Parts().Vnodes.Undrained(); len(slots) > 0 {
			return fmt.Errorf("%s has slots that are not quiescent: %v", n.Name(), slots)
		}
	}
	return nil
}

func TestHoldQuiesces(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			testcluster.Simulate(t, 3, bankConfig(replicas, nil), func(t *testing.T, c *testcluster.Cluster) {
				stop := trade(t, c, 5*time.Millisecond)
				time.Sleep(300 * time.Millisecond)
				testcluster.Eventually(t, "something is under way", func() error {
					if allQuiescent(c) == nil {
						return fmt.Errorf("all is quiescent")
					}
					return nil
				})
				release := holdAll(c)
				time.Sleep(300 * time.Millisecond)
				for range 10 {
					c.Must(allQuiescent(c))
					c.Put("plain", "write")
					time.Sleep(10 * time.Millisecond)
				}
				if sum, _, _ := sums(t, c.Node(0)); sum != 0 {
					t.Errorf("the accounts add up to %d", sum)
				}
				release()
				time.Sleep(100 * time.Millisecond)
				stop()
				wantBalanced(t, c, "after the hold", c.Node(0))
			})
		})
	}
}

// The sender's leader dies while the target commits its batch. The next one finishes that, and sends nothing new.
func TestQuiesceAfterLostAnswer(t *testing.T) {
	testcluster.Simulate(t, 3, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		sender, to := c.LeaderOf(tills, "", "from"), ""
		for i := 0; to == ""; i++ {
			if c.LeaderOf(tills, "", testcluster.Key(i)) != sender {
				to = testcluster.Key(i)
			}
		}
		target := c.LeaderOf(tills, "", to)
		c.SetLink(target, sender, sim.Link{Delay: 200 * time.Millisecond, Steady: true})
		wantBalance := func(want int) error {
			if got, err := balance.Do(t.Context(), target, to, none{}); got != want || err != nil {
				return fmt.Errorf("the balance is %d, %v; want %d", got, err, want)
			}
			return nil
		}
		_, err := pay.Do(t.Context(), sender, "from", payment{To: to, Amount: 1})
		c.Must(err)
		testcluster.Eventually(t, "the message has run", func() error { return wantBalance(1) })
		c.Kill(sender)
		release := holdAll(c)
		if allQuiescent(c) == nil {
			t.Fatal("all is quiescent while a message that has run is in its outbox")
		}
		_, err = pay.Do(t.Context(), target, "from", payment{To: to, Amount: 10})
		c.Must(err)
		testcluster.Eventually(t, "quiescent", func() error { return allQuiescent(c) })
		time.Sleep(3 * time.Second)
		c.Must(wantBalance(1))
		release()
		time.Sleep(100 * time.Millisecond)
		c.Must(wantBalance(11))
	})
}

// A message that its target does not take yet keeps no slot from becoming quiescent.
func TestQuiesceWithRefusedMessage(t *testing.T) {
	var upgraded atomic.Bool
	refuse := func() error {
		if upgraded.Load() {
			return nil
		}
		return wire.Errorf(wire.NotSupported, "not yet")
	}
	cfg := bankConfig(1, refuse)
	cfg.Hold = map[string]int{metadata.DeliveryCapability: 0} // so that it stays with its sender
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		_, err := pay.Do(t.Context(), c.Node(0), testcluster.Key(0), payment{To: testcluster.Key(1), Amount: 1})
		c.Must(err)
		time.Sleep(time.Second)
		release := holdAll(c)
		time.Sleep(100 * time.Millisecond)
		c.Must(allQuiescent(c))
		upgraded.Store(true)
		release()
		wantBalanced(t, c, "after the upgrade", c.Node(0))
	})
}

// Nor does one that waits for room, even if nobody knows the answer to its first try.
func TestQuiesceOnFullDisk(t *testing.T) {
	var upgraded atomic.Bool
	slow := func() error {
		if !upgraded.Load() {
			time.Sleep(time.Second)
			return wire.Errorf(wire.NotSupported, "not yet")
		}
		return nil
	}
	testcluster.Simulate(t, 1, bankConfig(1, slow), func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		_, err := pay.Do(t.Context(), n, testcluster.Key(0), payment{To: testcluster.Key(1), Amount: 1})
		c.Must(err)
		time.Sleep(500 * time.Millisecond)
		c.Kill(n)
		c.FillDisk(n)
		upgraded.Store(true)
		n = c.Restart(n)
		time.Sleep(20 * time.Second)
		c.Must(c.TryBackup(n, filepath.Join(testenv.MemoryDir(t), "backup"), ""))
		if got, err := balance.Do(t.Context(), n, testcluster.Key(1), none{}); got != 0 || err != nil {
			t.Fatalf("the balance on a full disk is %d, %v", got, err)
		}
		c.Heal()
		time.Sleep(5 * time.Second)
		wantBalanced(t, c, "with room", n)
	})
}

// Nor does one whose target fails every try, even after a try that has had no answer.
func TestQuiesceWithFailingTarget(t *testing.T) {
	for _, fault := range []string{"damage", "no byte free"} {
		t.Run(fault, func(t *testing.T) {
			var tried, mended atomic.Bool
			run := func() error {
				if !tried.Swap(true) {
					time.Sleep(6 * time.Second)
				} else if mended.Load() || fault != "damage" {
					return nil
				}
				return storage.ErrCorrupt
			}
			testcluster.Simulate(t, 2, bankConfig(1, run), func(t *testing.T, c *testcluster.Cluster) {
				sender, to := c.LeaderOf(tills, "", testcluster.Key(0)), 1
				for c.LeaderOf(tills, "", testcluster.Key(to)) == sender {
					to++
				}
				_, err := pay.Do(t.Context(), sender, testcluster.Key(0), payment{To: testcluster.Key(to), Amount: 1})
				c.Must(err)
				if time.Sleep(time.Second); fault != "damage" {
					c.Machine(c.Others(sender)[0]).SetDisk(func(d *sim.Disk) { d.Free = 0 })
				}
				time.Sleep(25 * time.Second)
				c.Must(c.TryBackup(sender, filepath.Join(testenv.MemoryDir(t), "backup"), ""))
				mended.Store(true)
				c.Heal()
				time.Sleep(5 * time.Second)
				wantBalanced(t, c, "once the target runs it", sender)
			})
		})
	}
}
