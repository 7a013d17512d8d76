package workflow

import "time"

// calendarChange is the moment at which a calendar takes over from a different one.
type calendarChange struct {
	calendarFrom
	old calendar
}

// changes leaves out each calendar that equals the one before it.
func (all timetable) changes() (changes []calendarChange) {
	for i, c := range all[1:] {
		old := all[i].calendar
		if c.cron != old.cron || c.zone.String() != old.zone.String() {
			changes = append(changes, calendarChange{calendarFrom: c, old: old})
		}
	}
	return changes
}

// droppedTime finds an hour, day, week, month or year that the change leaves without a run: its old due time was still
// to come, and its new one had passed. It returns the new one. lastRun is the due time of the last run.
func (c calendarChange) droppedTime(lastRun time.Time) (passed time.Time, found bool) {
	pending := c.old.next(c.from)
	nextUnits := unitStarts(c.next(c.from).In(c.zone))
	for i, start := range unitStarts(pending.In(c.zone)) {
		justBefore := start.Add(-time.Second)
		passed = c.next(justBefore)
		hadRun := !lastRun.Before(start) || c.old.next(justBefore).Before(pending)
		getsRun := !nextUnits[i].After(start)
		if !hadRun && !getsRun && !passed.After(c.from) {
			return passed, true
		}
	}
	return time.Time{}, false
}

// unitStarts returns the beginnings of t's hour, day, week from Monday, month and year.
func unitStarts(t time.Time) []time.Time {
	year, month, day := t.Date()
	midnight := func(month time.Month, day int) time.Time {
		return time.Date(year, month, day, 0, 0, 0, 0, t.Location())
	}
	hour := t.Add(-time.Duration(t.Minute())*time.Minute - time.Duration(t.Second())*time.Second)
	sinceMonday := (int(t.Weekday()) + 6) % 7
	return []time.Time{hour, midnight(month, day), midnight(month, day-sinceMonday), midnight(month, 1), midnight(time.January, 1)}
}
