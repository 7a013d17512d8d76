package matrix

import (
	"strings"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
)

// An excuse is a condition of a guarantee, in the column "holds when" of docs/guarantees.md.
type excuse struct {
	guarantee string
	workloads []string
	symptoms  []symptom
	// applies reports whether the trial breaks the condition.
	applies func(*trial, complaint) bool
}

var excuses = []excuse{
	// With one replica, leaderless data has sloppy quorums, and both sides of a split answer.
	{"8", []string{"keys"}, []symptom{isWrong}, func(tr *trial, c complaint) bool {
		leaderless := strings.HasPrefix(c.text, "quorum-") || strings.HasPrefix(c.text, "switching-")
		return leaderless && tr.leastReplicas == 1 && tr.has(func(row disturbance.Row) bool { return row.Partitions })
	}},
	// A task's node must reach others that can store its result.
	{"59", []string{"tasks"}, []symptom{isRepeated}, inCellsWith("stops host by host", "rollback to a release without the services")},
	// All nodes must run release 5 or later.
	{"59", []string{"tasks"}, []symptom{isRepeated}, inCellsWith("held capability")},
	// A worker's reports need a leader.
	{"90", []string{"workers"}, []symptom{isRepeated}, inCellsWith("stops host by host", "rollback to a release without the services")},
	// All nodes must run release 9 or later.
	{"90", []string{"workers", "limits"}, []symptom{isLate, isRepeated}, inCellsWith("upgrade of Ringcore", "rollback of Ringcore")},
	// No operator may retry a task that runs at most once.
	{"91", []string{"tasks", "workers"}, []symptom{isDoubled}, func(tr *trial, c complaint) bool {
		return strings.Contains(c.text, "runs at most once") && tr.hasRow("park and retry")
	}},
	// An operator who parks a message lets later ones overtake it.
	{"61", []string{"timers and messages"}, []symptom{isWrong}, func(tr *trial, c complaint) bool {
		return strings.Contains(c.text, "has come after") && tr.hasRow("park and retry")
	}},
}

func inCellsWith(rows ...string) func(*trial, complaint) bool {
	return func(tr *trial, _ complaint) bool { return tr.hasRow(rows...) }
}
