package stories

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

// brittleSet is a service whose Merge panics while broken is set.
type brittleSet struct {
	testcluster.Set
	broken *atomic.Bool
}

func (s brittleSet) Merge(key []byte, have, incoming vnodes.Record) vnodes.Record {
	if s.broken.Load() {
		panic("no merge")
	}
	return s.Set.Merge(key, have, incoming)
}

func TestPanickingMergeStopsNoArchive(t *testing.T) {
	testenv.Long(t)
	broken := new(atomic.Bool)
	simulateThree(t, func(t *testing.T, a *site) {
		b := a.another()
		b.follows(a)
		time.Sleep(400 * time.Millisecond) // to write between two rounds
		for _, member := range []string{"a", "b", "c"} {
			_, err := a.Node(0).Command(t.Context(), "sets", ringcore.Call{Key: []byte("k"), Body: []byte(member)})
			a.Must(err)
		}
		broken.Store(true)
		time.Sleep(8 * time.Second)
		b.keepsUpWith(a)
		a.ok("standby status", "lacks writes of service sets", "no merge")
		broken.Store(false)
		time.Sleep(10 * time.Second)
		b.keepsUpWith(a)
		if got, err := b.Node(0).Query(t.Context(), "sets", ringcore.Call{Key: []byte("k")}); string(got) != "abc" {
			t.Fatalf("the standby has %q, %v", got, err)
		}
	}, testcluster.Service("sets", 0, brittleSet{broken: broken}))
}
