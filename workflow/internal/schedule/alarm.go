package schedule

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

const (
	// dueTimesPerTurn keeps a command short that counts the due times of a long downtime.
	dueTimesPerTurn = 5000
	// maxClockLead is how far ahead of the clock a record may be, before it counts as the work of a wrong clock.
	maxClockLead = 24 * time.Hour
	// lateAfter is the delay from which a due time counts as late.
	lateAfter = 10 * time.Second
	// assumedPresence is how long before a node's own history its schedule is taken to have been declared.
	assumedPresence = 7 * 24 * time.Hour

	overtaken = "the schedule could not run until a later due time"
)

// onAlarm takes up the due times that have passed, and a change on which all members agree.
func (d *Schedule) onAlarm(tx *ringcore.Tx, h typed.AlarmHistory) (time.Time, error) {
	if h.Paused {
		return time.Time{}, d.storeHistory(tx, h)
	}
	now := tx.Now()
	before, stored := d.load(tx, h)
	d.askForReports(tx, &before)
	r := before.clone()
	if record.TimeOf(r.Through).Sub(now) > maxClockLead {
		text := fmt.Sprintf("the schedule %s had reached %s, and the clock has gone back by over a day. "+
			"Due times until then may run again, or count as missed: check the clocks", d.Name, record.TimeOf(r.Through).Format(time.RFC3339))
		tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: d.Name, Text: text})
		r.setBack(now)
	}
	r.reclaim(h)
	times := d.timetableOf(tx, &r, h)
	next := d.catchUp(tx, &r, times, d.staleUntil(h))
	if own := d.Calendar.Next(now); own.Before(next) { // the caller may have learnt of an agreement before this node
		next = own
	}
	tookUp := !r.equals(&before)
	r.adopt(times, now, next.After(now))
	d.judgeChanges(tx, &r, times)
	if r.Through > before.Through {
		r.advanced()
	}
	mustBegin := tookUp || h.Copied || r.Missed > before.Missed // else a new cluster stays empty
	if !stored && !mustBegin {
		return next, tx.Err()
	}
	if stored && r.equals(&before) {
		return next, tx.Err()
	}
	return next, records.Put(tx, d.Name, r)
}

// judgeChanges judges the changes that have just come into force. One may have moved the next due time into the past, as
// from 05:00 to 02:00 at 03:00, or the last one into the future.
func (d *Schedule) judgeChanges(tx *ringcore.Tx, r *Record, times calendar.Timetable) {
	changes := times.Changes()
	if len(changes) == 0 {
		return
	}
	all := r.withPast(times)
	for _, change := range changes {
		if change.From.UnixMicro() > r.Through { // a later call comes to it
			break
		}
		for _, dropped := range all.DropsOf(change) {
			d.countDrop(tx, r, dropped)
		}
		d.warnOfRepeats(tx, d.Name, r, all, change)
	}
	r.setPast(all)
}

func (d *Schedule) countDrop(tx *ringcore.Tx, r *Record, dropped calendar.Drop) {
	if r.entry(dropped.Due.UnixMicro()).Outcome.hasRun() { // an operator has started it since an earlier change
		return
	}
	latest := record.TimeOf(r.Dropped).In(dropped.Due.Location())
	counted := r.Dropped != 0 && (latest.After(dropped.Due) || dropped.Span.Contains(latest)) // as before a rollback
	if !counted {
		r.Missed++
	}
	r.Dropped = max(r.Dropped, dropped.Due.UnixMicro())
	r.noteSkip(dropped.Due.UnixMicro(), missed, "it had already passed when a change of the schedule came into force")
	text := fmt.Sprintf("a change of the schedule %s has moved a due time to one that had already passed. "+
		"Unless that work has been done, as it may have been before a restore, start %s by hand: %s",
		d.Name, RunKey(d.Name, dropped.Due), d.service.triggerLine(d.Name, dropped.Due.UnixMicro()))
	tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: RunKey(d.Name, dropped.Due), Text: text, Lasts: 24 * time.Hour})
}

// catchUp takes up the due times until now, and returns the next. That has passed too if there were too many.
func (d *Schedule) catchUp(tx *ringcore.Tx, r *Record, times calendar.Timetable, staleUntil time.Time) (next time.Time) {
	now := tx.Now()
	var latest []time.Time
	next = times.Next(record.TimeOf(r.Through))
	for n := 0; !next.After(now); n++ {
		if n == dueTimesPerTurn {
			return next
		}
		latest = append(latest, next)
		if len(latest) > max(d.CatchUp, 1) {
			r.miss(latest[0].UnixMicro(), overtaken)
			r.Through = latest[0].UnixMicro()
			latest = latest[1:]
		}
		next = times.Next(next)
	}
	for _, due := range latest {
		if due.Before(staleUntil) {
			r.missStale(due.UnixMicro())
			continue
		}
		r.DueZone = due.Location().String()
		if d.agreed(tx) && now.Sub(due) > lateAfter && !d.Calendar.Has(due) {
			text := fmt.Sprintf("the schedule %s makes up %s, a due time of its earlier Cron or Zone. "+
				"Check whether that work had already been done at the new time", d.Name, RunKey(d.Name, due))
			tx.Warn(ringcore.Warning{Kind: record.DoubtfulRun, Subject: d.Name, Text: text})
		}
		d.takeUp(tx, r, due.UnixMicro())
	}
	return next
}

func (d *Schedule) takeUp(tx *ringcore.Tx, r *Record, due int64) {
	tx.UseReserve() // else one partition with a full backlog would stop all schedules
	r.Through = due
	if r.Deciding == due { // an operator was quicker, and that decision now counts as the schedule's
		r.Triggered = 0
		return
	}
	if r.Deciding != 0 && r.Deciding != r.Triggered { // the last run's key has not answered in time
		r.miss(r.Deciding, overtaken)
	}
	r.endDecision()
	if r.entry(due).Outcome.hasRun() { // an operator was quicker
		r.Started++
		return
	}
	d.begin(tx, r, due)
}

// staleUntil returns the time before which due times are not made up, since the program may have lacked the schedule.
// A new machine cannot tell a removal from downtime, nor can a node that has run release 5 until then.
func (d *Schedule) staleUntil(h typed.AlarmHistory) time.Time {
	switch {
	case h.PutBack:
		return h.Unbroken
	case d.CatchUp > 1: // its author wants old due times
		return time.Time{}
	}
	return h.Unbroken.Add(-assumedPresence)
}

func (r *Record) missStale(due int64) {
	r.Through = due
	r.miss(due, "it had passed before the nodes got the schedule back")
	if e := r.entry(due); e.Outcome == missed {
		e.Stale = true
		r.put(e)
	}
}

// reclaim takes missStale back for the due times at which the calling node had the schedule. So they are made up whichever
// node calls first, as when one node has tried a release without the schedule.
func (r *Record) reclaim(h typed.AlarmHistory) {
	if h.Unbroken.IsZero() || r.latest().Due != r.Through {
		return
	}
	for e := r.latest(); e.Stale && e.Due >= h.Unbroken.UnixMicro(); e = r.latest() {
		r.Recent = r.Recent[:len(r.Recent)-1]
		r.Through = e.Due - 1
		r.Missed--
		r.recallSkip()
	}
}
