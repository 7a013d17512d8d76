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

// Each comment says what the guarantee assumes, and these cells break.
var excuses = []excuse{
	// It assumes strict quorums. With one replica they are sloppy, and both sides of a split answer.
	{"8", []string{"keys"}, []symptom{isWrong}, func(tr *trial, c complaint) bool {
		leaderless := strings.HasPrefix(c.text, "quorum-") || strings.HasPrefix(c.text, "switching-")
		return leaderless && tr.leastReplicas == 1 && tr.has(func(row disturbance.Row) bool { return row.Splits })
	}},
	// It assumes that a command writes, and one that only changes memory may be repeated when its reply is lost.
	{"2", []string{"memory"}, []symptom{isDoubled}, func(tr *trial, _ complaint) bool { return tr.has(mayCostMemory) }},
	// It assumes that a task's node reaches others which can store its result.
	{"59", []string{"tasks", "limits"}, []symptom{isRepeated}, inCellsWith("stops host by host", "rollback to a release without the services")},
	// It assumes release 5 or later, and the hold stands for release 4.
	{"59", []string{"tasks", "limits"}, []symptom{isRepeated}, holding("task-control")},
	// It assumes that the task's partition has a leader.
	{"90", []string{"workers"}, []symptom{isRepeated}, inCellsWith("stops host by host", "rollback to a release without the services")},
	// It assumes release 9 or later, and the hold stands for release 8.
	{"90", []string{"workers", "limits"}, []symptom{isRepeated}, holding("task-workers")},
	// It assumes that a worker asks for the task, and release 8 refuses workers.
	{"63", []string{"workers", "limits"}, []symptom{isLate}, holding("task-workers")},
	// It assumes release 10 or later, and the hold stands for release 9.
	{"93", []string{"branches"}, []symptom{isLate}, holding("workflow-branches")},
	// It assumes release 10 or later, and the hold stands for release 9. A step that is held has not begun its Within.
	{"96", []string{"options"}, []symptom{isLate, isExceeded}, holding("task-options")},
	// It assumes that no operator retries the task.
	{"96", []string{"options"}, []symptom{isExceeded}, inCellsWith("park and retry")},
	// It assumes that no operator retries the task.
	{"91", []string{"tasks", "workers"}, []symptom{isDoubled}, func(tr *trial, c complaint) bool {
		return strings.Contains(c.text, "runs at most once") && tr.hasRow("park and retry")
	}},
	// It assumes that no message is parked.
	{"61", []string{"timers and messages"}, []symptom{isWrong}, func(tr *trial, c complaint) bool {
		return strings.Contains(c.text, "has come after") && tr.hasRow("park and retry")
	}},
}

func inCellsWith(rows ...string) func(*trial, complaint) bool {
	return func(tr *trial, _ complaint) bool { return tr.hasRow(rows...) }
}

func holding(capability string) func(*trial, complaint) bool {
	return func(tr *trial, _ complaint) bool { return tr.program.HasHeld(capability) }
}
