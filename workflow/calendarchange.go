package workflow

import (
	"iter"
	"time"
)

// This file finds the runs that a change of a schedule's times drops.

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

// drop is a due time of a new calendar that had passed at the change, while its counterpart in the old one was to come.
type drop struct {
	due  time.Time
	span span
}

// dropOf reports whether a change leaves a day, week, month or year with fewer runs than either calendar has in it. It
// judges the shortest one that has the old calendar's next due time, and any of the new one.
func (all timetable) dropOf(change calendarChange) (d drop, found bool) {
	changed := timetable{{calendar: change.calendar}}
	unchanged := timetable{{calendar: change.old}}
	for _, s := range spansAround(unchanged.next(change.from)) {
		expected := min(changed.countIn(s), unchanged.countIn(s))
		if expected == 0 {
			continue
		}
		if all.countIn(s) >= expected {
			return drop{}, false
		}
		for due := range changed.dueIn(s) {
			if !due.After(change.from) && !all.has(due) { // two zones may give one instant different dates
				d = drop{due: due, span: s}
				found = true
			}
		}
		return d, found
	}
	return drop{}, false
}

func (all timetable) has(due time.Time) bool { return all.next(due.Add(-time.Second)).Equal(due) }

func (all timetable) countIn(s span) (n int) {
	for range all.dueIn(s) {
		n++
	}
	return n
}

// dueIn yields the first dueTimesPerTurn due times in s.
func (all timetable) dueIn(s span) iter.Seq[time.Time] {
	const widestOffset = 15 * time.Hour // of any zone
	return func(yield func(time.Time) bool) {
		due := all.next(s.start.Add(-widestOffset))
		for n := 0; n < dueTimesPerTurn && due.Before(s.end.Add(widestOffset)); due = all.next(due) {
			if !s.contains(due) {
				continue
			}
			if !yield(due) {
				return
			}
			n++
		}
	}
}

// span is a range of dates. It begins at another instant in each zone: a daily job's 2 January has had its run, in
// whichever zone that was due.
type span struct{ start, end time.Time } // midnights in UTC

// spansAround returns the day, week, month and year of t. A week begins on Sunday.
func spansAround(t time.Time) []span {
	year, month, day := t.Date()
	dates := func(month time.Month, day, months, days int) span {
		start := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		return span{start: start, end: start.AddDate(0, months, days)}
	}
	return []span{dates(month, day, 0, 1), dates(month, day-int(t.Weekday()), 0, 7), dates(month, 1, 1, 0), dates(time.January, 1, 12, 0)}
}

// contains goes by t's own zone.
func (s span) contains(t time.Time) bool {
	date := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
	return !date.Before(s.start) && date.Before(s.end)
}
