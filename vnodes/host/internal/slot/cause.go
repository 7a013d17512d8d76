package slot

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// Cause says why what a user's vnode holds in memory is lost. Whatever replaces a vnode, or interrupts its WhileLeading, names one.
// It is a label of a metric, so never rename one.
type Cause string

// The causes. docs/services/leading.md lists them for users.
const (
	FailedCommand   Cause = "failed_command"
	LateCommand     Cause = "late_command"
	Panicked        Cause = "panic"
	Hung            Cause = "hang"
	StorageFailed   Cause = "storage"
	LeaderChanged   Cause = "leader_change"
	RecordsChanged  Cause = "records_changed"
	Purged          Cause = "purge"
	ReplicasChanged Cause = "replicas"
	NotServed       Cause = "not_served"
	NodeClosed      Cause = "node_closed"
	ResignedLate    Cause = "resigned_late"
	FunctionFailed  Cause = "function_failed"
)

// Causes describes each cause.
var Causes = map[Cause]string{
	FailedCommand:   "a command has failed after a write, or its Tx has failed",
	LateCommand:     "a command has written and missed its deadline, or has blocked its partition",
	Panicked:        "the service's code has panicked",
	Hung:            "the service's code has not returned",
	StorageFailed:   "the replica's storage has failed",
	LeaderChanged:   "the replica has lost the lead",
	RecordsChanged:  "a restore, an import or a repair has changed the records",
	Purged:          "an operator has purged a key",
	ReplicasChanged: "the number of replicas has changed from or to 1",
	NotServed:       "the node no longer serves the partition",
	NodeClosed:      "the node was closed",
	ResignedLate:    "WhileLeading has not returned in time after Resigning was closed",
	FunctionFailed:  "Lead or WhileLeading has failed",
}

// Loss is a cause, and what is known of the event.
type Loss struct {
	Cause Cause
	Key   []byte // of the call that has brought it about, if any; valid only until the function that is given the Loss returns
	Err   error  // may be nil
}

// String describes the loss.
func (l Loss) String() string {
	text := Causes[l.Cause]
	if len(l.Key) > 0 {
		text += fmt.Sprintf(" (key %.200q)", l.Key)
	}
	if l.Err != nil {
		text += fmt.Sprintf(": %.500v", l.Err)
	}
	return text
}

// Duty is what calls a vnode's WhileLeading. Any goroutine may use it, and only AwaitReturn blocks.
//
// It enforces the rule for a partition's memory: before anything planned ends the call, it resigns and can save. Otherwise the loss
// is reported. So planned changes go through Resign or Retire, and all else through LeadChanged or Outdated, which need a cause.
type Duty interface {
	// Resign asks the running call to return, and lets none begin for stayAway. It reports whether a change of leader may go on.
	Resign(stayAway time.Duration) (done bool)
	// Retire asks the running call to return, and then has the user's vnode replaced. That must be sound until then.
	Retire(Cause)
	// Hold lets no call begin until release.
	Hold() (release func())
	// LeadChanged is told that the replica has begun or ceased to lead.
	LeadChanged(Loss)
	// Outdated is told that the user's vnode is to be replaced or closed.
	Outdated(Loss)
	// AwaitReturn gives the call a moment to return, after Outdated.
	AwaitReturn()
}

// Duty returns nil unless the vnode has WhileLeading.
func (v *Vnode) Duty() Duty { return v.observers.duty }

// lossBy returns the loss that a call of t has caused by failing with err.
func (t *txn) lossBy(err error) Loss {
	switch {
	case t.abandoned():
		return Loss{Cause: Hung, Err: t.handler.failure} // the handler may still use the Tx
	case errors.Is(err, service.ErrPanicked):
		return Loss{Cause: Panicked, Key: t.owner().Key, Err: err}
	}
	return Loss{Cause: FailedCommand, Key: t.owner().Key, Err: err}
}

// lossAtEnd says why the worker ends.
func (v *Vnode) lossAtEnd() Loss {
	if v.env.Ctx.Err() != nil {
		return Loss{Cause: NodeClosed}
	}
	return Loss{Cause: NotServed}
}
