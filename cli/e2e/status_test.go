package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/cluster"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// Status says that a node is dead, for whom hints are kept, what of a join waits for the dead node, and what helps.
func TestStatusTellsTheStoryOfADeadNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Buckets: "quorum"}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		n3 := c.Node(2)
		rc.awaitStatus("all is well", func(s *admin.StatusView) bool {
			return s.Healthy && len(s.Waiting)+len(s.Hints)+len(s.Slots)+len(s.Checks)+len(s.Silent) == 0
		}, "\nhealthy\n")

		c.Crash(n3)
		rc.awaitStatus("n3 is missed", func(s *admin.StatusView) bool {
			return slices.Contains(s.Reasons, "n3 cannot be reached") && s.Live.Short == 16 && len(s.Live.Minority) == 0
		}, "\nwaiting    for n3: 16 slots away until it is back", "ringcore cluster force-remove n3 --stopped")
		c.Fill(40, "v")
		rc.awaitStatus("the hints for n3 are counted", func(s *admin.StatusView) bool {
			return len(s.Hints) == 1 && s.Hints[0].For == "n3" && s.Hints[0].Records == 40 && len(s.Hints[0].Holders) > 0
		}, "\nhints      for n3: 40 records")

		c.Join()
		rc.awaitStatus("what needs n3 waits, and nothing else", func(s *admin.StatusView) bool {
			return len(s.Transfers.Active) == 0 && len(s.Waiting) == 1 && s.Waiting[0].For == "n3" && s.Waiting[0].Partitions > 0
		}, "cannot move on without it")

		c.Restart(n3)
		c.Settle()
		rc.awaitStatus("all is well again", func(s *admin.StatusView) bool {
			return s.Healthy && len(s.Waiting)+len(s.Hints)+s.Moving.Waiting == 0 && len(s.Members) == 4
		}, "\nhealthy\n")
	})
}

// What ring simulate predicts from the saved ring and members is what the cluster becomes.
func TestSimulationComesTrue(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 4, node.Config{Partitions: 32}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		save := func(args ...string) string {
			file := filepath.Join(t.TempDir(), "saved.json")
			c.Must(os.WriteFile(file, []byte(rc.ok(append(args, "-o", "json")...)), 0o600))
			return file
		}
		var predicted cluster.Simulation
		rc.json(&predicted, "ring", "simulate", "--ring", save("ring", "status"), "--members", save("cluster", "members"), "--leave", "n4")
		rc.ok("cluster", "leave", "n4", "--commit")
		for _, x := range predicted.Steps[0].Members {
			rc.awaitMember(x.Name, fmt.Sprintf("becomes %+v", x), func(m admin.MemberView) bool {
				return m.PendingOwned == x.PendingOwned && m.PendingSlots == x.PendingSlots
			})
		}
	})
}
