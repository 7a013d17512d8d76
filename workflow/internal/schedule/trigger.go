package schedule

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

type triggerArgs struct {
	Schedule string    `json:"schedule"`
	Due      time.Time `json:"due,omitzero"` // the latest if zero
}

// triggerReply comes before the run starts. The listing of the schedule then shows what has happened.
type triggerReply struct {
	Key    string    `json:"key"`
	At     time.Time `json:"at"`
	Before Outcome   `json:"before,omitempty"` // of the due time, if it was listed
}

// onTrigger sends a due time that has passed on the way that onAlarm would. It may be repeated.
func (set *Set) onTrigger(tx *ringcore.Tx, args triggerArgs) (triggerReply, error) {
	d, err := set.triggerable(tx, args.Schedule)
	if err != nil {
		return triggerReply{}, err
	}
	r, stored := d.loadNow(tx)
	r.Tentative = r.Tentative || !stored // only the nodes know when the schedule began
	due, err := d.dueToTrigger(tx, &r, args.Due)
	if err != nil {
		return triggerReply{}, err
	}
	e := r.entry(due.UnixMicro())
	reply := triggerReply{Key: RunKey(d.Name, due), At: tx.Now().UTC(), Before: e.Outcome}
	switch {
	case e.Outcome == completed, e.Outcome.isOpen():
		d.askForReports(tx, &r)
		return reply, tx.Err()
	case r.Deciding == e.Due: // an answer does not name its run, so only one question may be under way
		return reply, tx.Err()
	case r.Deciding != 0:
		return reply, ringcore.Errorf(ringcore.CodeConflict, "the schedule %s is about to start %s, and has no Overlap: try again when that run has ended", d.Name, keyAt(d.Name, r.Deciding))
	}
	tx.UseReserve()
	r.Triggered = e.Due
	r.DueZone = due.Location().String()
	if r.Last == e.Due && r.firstOpen().Due == 0 { // a run does not supersede itself
		d.service.askToStart(tx, d.Name, &r, e.Due)
	} else {
		d.begin(tx, &r, e.Due)
	}
	return reply, records.Put(tx, d.Name, r)
}

func (set *Set) triggerable(tx *ringcore.Tx, name string) (*Schedule, error) {
	d := set.ByName[name]
	switch {
	case d == nil:
		return nil, ringcore.Errorf(ringcore.CodeNotFound, "there is no schedule %q: ringcore workflow schedules %s lists them", name, set.service)
	case !watched(tx):
		return nil, ringcore.Errorf(ringcore.CodeNotSupported,
			"this needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", schedulewatch.Capability)
	case tx.Capability(d.capability()) == 0:
		return nil, ringcore.Errorf(ringcore.CodeConflict, "the schedule %s cannot be triggered, because %s", name, d.undeclaredNote())
	}
	return d, CheckKey(tx)
}

// dueToTrigger returns the wanted due time, or the latest, in the zone in which it was due.
func (d *Schedule) dueToTrigger(tx *ringcore.Tx, r *Record, wanted time.Time) (time.Time, error) {
	times := d.calendarOf(r)
	latest := times.Latest(tx.Now())
	if listed := r.latest().Due; listed > r.Began && latest.UnixMicro() <= r.Through { // the times may have changed since
		latest = record.TimeOf(listed)
	}
	if wanted.IsZero() {
		wanted = latest
	}
	refuse := func(why string) error {
		return ringcore.Errorf(ringcore.CodeBadRequest, "%s %s: the latest due time of the schedule %s is %s",
			wanted.Format(time.RFC3339Nano), why, d.Name, latest.In(times.Zone).Format(time.RFC3339))
	}
	if wanted.After(tx.Now()) {
		return wanted, refuse("has not passed yet")
	}
	if wanted.Unix() <= 0 {
		return wanted, refuse("is too long ago")
	}
	asItWasDue := r.withPast(calendar.Timetable{{Calendar: times}}).Next(wanted.Add(-time.Second))
	if asItWasDue.Equal(wanted) {
		return asItWasDue, nil
	}
	if !times.Has(wanted) && r.entry(wanted.UnixMicro()).Outcome == "" {
		return wanted, refuse(fmt.Sprintf("does not match %q in %s", times.Cron, times.Zone))
	}
	return wanted.In(times.Zone), nil
}

// triggerLine is the command that starts a due time.
func (s service) triggerLine(name string, due int64) string {
	return fmt.Sprintf("ringcore workflow trigger %s %s --due %s", s, name, record.TimeOf(due).Format(time.RFC3339))
}
