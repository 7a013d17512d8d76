package slot_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// A node that was cut off installs only the newest ring. The partition may have had one replica in between.
func TestRetryAtANodeThatSkippedRings(t *testing.T) {
	ringOf := func(epoch ring.Epoch, gen, rebuilt ring.Gen, nodes ...ring.NodeID) *ring.Ring {
		a := ring.Assignment{Gen: gen, Rebuilt: rebuilt}
		for _, node := range nodes {
			a.Replicas = append(a.Replicas, ring.Replica{Node: node})
		}
		return &ring.Ring{Epoch: epoch, N: 3, Assignments: []ring.Assignment{a}}
	}
	for name, x := range map[string]struct {
		next    *ring.Ring
		doubted bool
	}{
		"down to one replica and back":    {ringOf(30, 10, 9, "a", "b", "c"), true},
		"down to one, and about to rise":  {ringOf(30, 6, 6, "a"), true},
		"moves":                           {ringOf(30, 8, 4, "d", "e", "c"), false},
		"one change that leaves a quorum": {ringOf(30, 6, 6, "a", "c"), false},
	} {
		sim.Bubble(t, func(t *testing.T) {
			install, unloggedUntil := slot.FollowRings("c")
			install(ringOf(10, 5, 4, "a", "b", "c"))
			sent := time.Now()
			time.Sleep(time.Second)
			install(x.next)
			if doubted := sent.Before(unloggedUntil()); doubted != x.doubted {
				t.Errorf("%s: a retry is doubted: %v", name, doubted)
			}
		})
	}
}
