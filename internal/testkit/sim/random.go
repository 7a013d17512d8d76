package sim

import (
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

type streams [system.StreamCount]*rand.Rand

// seeded maps the name of each bubble that has a World to its *streams.
var seeded sync.Map

// seedStreams makes the jitter and the IDs that Ringcore draws in the caller's bubble follow from seed and the test's name.
// Only the first call in a bubble counts, so that no ID is drawn twice.
func seedStreams(t testing.TB, seed uint64) {
	name := bubble.Name()
	if name == "" {
		return
	}
	var all streams
	seeds := testenv.NewRand(seed, t.Name())
	for i := range all {
		all[i] = testenv.NewRand(seeds.Uint64(), "")
	}
	if _, known := seeded.LoadOrStore(name, &all); !known {
		t.Cleanup(func() { seeded.Delete(name) })
	}
	system.SeedStreams(findStream)
}

func findStream(s system.Stream) *rand.Rand {
	all, ok := seeded.Load(bubble.Name())
	if !ok {
		return nil
	}
	return all.(*streams)[s]
}
