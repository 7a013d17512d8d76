package schedule

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// A retry opens a run that its schedule knows to have ended. Only the schedules' key can order that with due times and
// with other retries. So the run is queued: it takes no step and sends no report until that key admits it.
//
// The run asks again from time to time, so the schedule keeps no queue that a purge or a restore could make wrong. It uses
// its usual timer for that, with which an older release simply lets it go on.

// queueCapability says that all members have askToAdmit and Admit.
const queueCapability = "workflow-queue"

// A queued run asks again after a tenth of the time that it has waited, within these bounds.
const (
	leastQueuedPause = 2 * time.Second
	mostQueuedPause  = time.Minute
)

// Admission names one wait of a run, so that a late answer ends no later one.
type Admission struct {
	Key    string `json:"key"`
	Queued int64  `json:"queued"` // as in the run's header
}

func (s service) askToAdmit() typed.Command[Admission, none] {
	return event.Internal[Admission](string(s), "workflow.ask-to-admit")
}

// Admit lets a queued run go on.
func (set *Set) Admit() typed.Command[Admission, none] {
	return event.Internal[Admission](string(set.service), "workflow.admit")
}

// Reopen is called when a retry has taken back the end of a run.
func (set *Set) Reopen(run record.Run) {
	if set.mustQueue(run) {
		run.Header.Queue(run.Tx)
		return
	}
	set.Report(run, nil)
}

func (set *Set) mustQueue(run record.Run) bool {
	name, _ := dueOf(run.Tx)
	d := set.ByName[name]
	return d != nil && !d.Overlap && set.owns(run) && watched(run.Tx) && run.Tx.Capability(queueCapability) > 0
}

// AskToAdmit has a queued run ask its schedule. It ends the wait instead if a release has done away with its reason.
func (set *Set) AskToAdmit(run record.Run) {
	tx, h := run.Tx, run.Header
	if !set.mustQueue(run) {
		h.Admit()
		set.Report(run, nil)
		return
	}
	tx.UseReserve()
	tx.Fail(set.service.askToAdmit().Send(tx, schedulewatch.Key, Admission{Key: string(tx.Key()), Queued: h.Queued}))
	waited := tx.Now().Sub(record.TimeOf(h.Queued))
	event.SetTimer(tx, event.Resume(string(set.service)), min(max(waited/10, leastQueuedPause), mostQueuedPause))
}

// onAskToAdmit lists the run as open in the commit that admits it, so the next due time or retry finds it.
func (set *Set) onAskToAdmit(tx *ringcore.Tx, a Admission) (none, error) {
	name, due := parseRunKey(a.Key)
	r, _ := read(tx, name)
	other := r.first(func(e Entry) bool { return e.Outcome.isOpen() && e.Due != due.UnixMicro() })
	tx.UseReserve()
	switch {
	case other.Outcome == running: // it may have been purged
		return none{}, set.service.askReport().Send(tx, keyAt(name, other.Due), none{})
	case other.Due != 0, r.Deciding != 0:
		return none{}, tx.Err()
	}
	tx.Fail(set.Admit().Send(tx, a.Key, a))
	return set.onReport(tx, report{Key: a.Key, Outcome: running})
}
