package txstate

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/roster"
)

// Workflows is all that the commands of package workflow need of the host, beyond what any typed service has. Its coverage
// queries need Runs.
type Workflows interface {
	Tallies
	Tasks
	Traces
	Residents
}

// Tallies tells status and metrics of runs. Package vnodes documents the methods.
type Tallies interface {
	CountRun(workflow, outcome string)
	MarkRun(workflow, state, method string, until time.Time) error
	UnmarkRun() error
}

// Tasks is what a command can do about the tasks of its key, beyond the methods of vnodes.Tx.
type Tasks interface {
	// WakeTask makes the task of that name due, if it waits for its next try. It returns about how many bytes that has
	// written; 0 if the task was not waiting.
	WakeTask(name string) (written int, err error)
	// LiftPause ends the pause of that task's group under a Limit, and reports whether there was one. Pauses are not
	// stored, so this takes effect even if the command fails.
	LiftPause(name string) (lifted bool, err error)
	// LiftPauses is LiftPause for all groups of the task that is declared under a name. It counts the pauses.
	LiftPauses(task string) int
	// PauseOf returns what is left of the pause of a group, of the task that is declared under a name.
	PauseOf(task, group string) time.Duration
	// WatchGroup has the node find out when such a group gets a permit again. That is not stored either.
	WatchGroup(task, group string)
	// GroupIsBlocked reports whether the group has got no permit on this node since WatchGroup.
	GroupIsBlocked(task, group string) bool
	// GroupOf returns the group that LimitPer would give a task of the key. That runs an author's code, for up to two seconds.
	GroupOf(task []byte) string
	// FailedTries returns the earlier tries of the task whose outcome the command takes. They are zero if that outcome
	// had to be stored first, as during a pause or a change of leader.
	FailedTries() FailedTries
	// MayGrow reports whether the partition has room for more calls of the chain that the deferred command belongs to.
	// Unless task is nil, it also asks the group of that task, which it encodes only if some group is full.
	MayGrow(task func() []byte) bool
	// NoteFailing replaces the key's note of a task whose tries it schedules itself. nil removes the note.
	NoteFailing(*Failing) error
}

// Runs is what a coverage query can ask about the workflow runs of its partition. A command can call FailingTask too.
type Runs interface {
	// SelectRuns asks the replica's roster. It returns nil if the query must scan.
	SelectRuns(*roster.Query) (*roster.Selection, error)
	// ScanRuns reads the runs' headers in one pass. It visits the keys whose header is wanted, in order from a key on, and now and
	// then another to show its progress. wanted must run none of an author's code.
	ScanRuns(from []byte, wanted func(header []byte) bool, visit func(key []byte, wanted bool) bool) error
	// FailingTask returns a key's task of that name, with its next try as Until; nil unless it has failed and has tries left.
	FailingTask(key []byte, name string) (*Failing, error)
}
