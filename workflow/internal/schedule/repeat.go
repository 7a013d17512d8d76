package schedule

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// An edit of a schedule may give a day a run too many, as a move from 02:00 to 22:00 at noon does. Only the author knows
// whether that run repeats work, so it is started, and status warns from the edit until a day after it.

// warnOfRepeats judges a change. earlier is the record of the runs before it, and name that of their schedule.
func (d *Schedule) warnOfRepeats(tx *ringcore.Tx, name string, earlier *Record, all calendar.Timetable, change calendar.Change) {
	var started []time.Time
	for _, e := range earlier.Recent {
		if e.Outcome.hasRun() {
			started = append(started, record.TimeOf(e.Due))
		}
	}
	for _, repeat := range all.RepeatsOf(change, started) {
		key := RunKey(d.Name, repeat.Due)
		text := fmt.Sprintf("a release has moved a scheduled job to a later time after it had run, so %s may repeat the work of %s. "+
			"If that does harm, roll the change back until that due time has passed, or check the work of both runs", key, RunKey(name, repeat.Of))
		lasts := max(repeat.Due.Sub(tx.Now()), 0) + 24*time.Hour
		tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: key, Text: text, Lasts: lasts})
	}
}

// warnOfRename judges a schedule that has had no run as a change of each removed one, since it may be that one renamed.
func (set *Set) warnOfRename(tx *ringcore.Tx, d *Schedule, h typed.AlarmHistory) {
	r, _ := d.load(tx, h)
	if r.Last != 0 {
		return
	}
	for name, removed := range records.Ascend(tx, "", "") {
		if set.ByName[name] != nil {
			continue
		}
		all := calendar.Timetable{{Calendar: d.calendarOf(&removed)}, {Calendar: d.Calendar, From: record.TimeOf(r.Through)}}
		for _, change := range all.Changes() {
			d.warnOfRepeats(tx, name, &removed, all, change)
		}
	}
}
