package data

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// Through three joins and a leave, callers see no error, nothing missing and nothing old.
func TestNothingIsLostWhileNodesJoinAndLeave(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, count := range []int{1, 3} {
		subStory(t, fmt.Sprint(count, " replicas"), 1, node.Config{Replicas: count, Partitions: 16}, func(t *testing.T, c *cluster) {
			const keys = 1000
			c.Fill(keys, "v")
			l := workload.Start(t, c, workload.Options{Kinds: []workload.Kind{workload.ExactRegisters}, Pause: time.Millisecond})
			for range 3 {
				c.Join()
				c.Settle()
			}
			leaver, leaves := c.Node(1), l.Mark()
			wantNoErrors := func(s workload.Stats) {
				if s := s[workload.ExactRegisters]; s.Written == 0 || len(s.Errors) > 0 {
					t.Errorf("%+v", s)
				}
			}
			wantNoErrors(l.Since(0))
			c.Leave(leaver)
			c.Settle()
			l.Stop()
			wantNoErrors(l.Since(leaves, workload.NotAt(leaver)))
			l.Check()
			c.WantFilled(keys, "v")
		})
	}
}
