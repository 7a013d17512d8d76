package main

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testenv"
)

// hurtBriefly inflicts the named fault on a node after the other, for a while between least
// and most, each under a load of its own that is checked: it has just begun, so that what is
// asked first on a connection is among what is under way.
func (c *cluster) hurtBriefly(name string, victims []int, least, most time.Duration, args ...string) {
	c.t.Helper()
	f := faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })]
	for _, victim := range victims {
		load := startCheck(c.t, c.nodes, c.spawnLoad(), args...)
		<-time.After(rand.N(20 * time.Millisecond))
		f.inject(c, victim)
		<-time.After(least + rand.N(most-least))
		f.heal(c, victim)
		<-time.After(time.Second) // so that what is wrong is read
		v := load.verdict()
		v.tell(c.t)
		if v.Verdict != "ok" {
			c.t.Error(v.summary())
		}
	}
}

// A node that is stopped for a second under load finds writes in its sockets that their
// senders have had done elsewhere since, but that still have time: run now, each would
// replace what was written to its key meanwhile.
func TestStoppedForASecond(t *testing.T) {
	testenv.SlowUnderRace(t)
	newCluster(t, 3, false, false).hurtBriefly("stop", rand.Perm(3)[:2], 950*time.Millisecond, 1450*time.Millisecond) // it is given up after 900 ms; requests have 1.7 s
}

// A node that is cut off for a second under load hears of newer writes to the keys that it
// was about to write. Whoever asked for that has asked another node meanwhile.
func TestCutOffForASecond(t *testing.T) {
	testenv.SlowUnderRace(t)
	victims := slices.Repeat(rand.Perm(3), 2)
	newCluster(t, 3, true, false).hurtBriefly("isolate", victims, 800*time.Millisecond, 950*time.Millisecond, "--keys", "150", "--rate", "8000")
}
