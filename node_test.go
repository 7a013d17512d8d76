package ringcore_test

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
)

// One call may hold more commands than the queues behind it.
func TestCommandsDoNotOverloadTheirNode(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	service := ringcore.Service{Name: "words", N: 3, New: func(ringcore.Partition) ringcore.Vnode { return longest{} }}
	ringcoretest.Simulate(t, 3, ringcore.Config{Services: []ringcore.Service{service}, Partitions: 8, WithoutKV: true}, func(t *testing.T, c *ringcoretest.Cluster) {
		calls := make([]ringcore.Call, 50_000)
		for i := range calls {
			calls[i] = ringcore.Call{Key: fmt.Append(nil, i), Body: []byte("word")}
		}
		next := 0
		c.Node(0).Commands(t.Context(), "words", calls, func(i int, _ []byte, err error) {
			if i != next || err != nil {
				t.Fatalf("call %d, reported as %d: %v", next, i, err)
			}
			next++
		})
		if next != len(calls) {
			t.Errorf("%d of %d calls were reported", next, len(calls))
		}
	})
}
