package workflow

import (
	"iter"
	"slices"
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

// dropsOf returns, in order, a drop for each day that a change leaves with fewer runs than either calendar has in it. It
// does the same for the week, month or year in which both calendars repeat, unless one of its days has a drop.
func (all timetable) dropsOf(change calendarChange) (drops []drop) {
	for _, c := range []cycle{dayCycle, max(change.cycle(), change.old.cycle())} {
		for _, s := range change.spans(c) {
			if slices.ContainsFunc(drops, func(d drop) bool { return s.contains(d.due) }) {
				continue
			}
			if due, found := all.droppedIn(s, change); found {
				drops = append(drops, drop{due: due, span: s})
			}
		}
	}
	slices.SortFunc(drops, func(a, b drop) int { return a.due.Compare(b.due) })
	return drops
}

// spans returns those that the change falls into, by the clock of either zone or of one between them. Any other span
// follows one calendar alone.
func (change calendarChange) spans(c cycle) (spans []span) {
	first := c.around(change.from.In(change.old.zone))
	last := c.around(change.from.In(change.zone))
	if last.start.Before(first.start) {
		first, last = last, first
	}
	for s := first; !s.start.After(last.start); s = c.around(s.end) {
		spans = append(spans, s)
	}
	return spans
}

// droppedIn returns the latest due time of the new calendar that has had no run, if the change leaves s short of runs.
func (all timetable) droppedIn(s span, change calendarChange) (latest time.Time, found bool) {
	changed := timetable{{calendar: change.calendar}}
	unchanged := timetable{{calendar: change.old}}
	without := all.before(change.from)
	with := append(slices.Clip(without), change.calendarFrom)
	expected := min(changed.countIn(s), unchanged.countIn(s))
	if all.countIn(s) >= expected || with.countIn(s) >= without.countIn(s) {
		return time.Time{}, false
	}
	for due := range changed.dueIn(s) {
		if !due.After(change.from) && !all.has(due) { // two zones may give one instant different dates
			latest = due
			found = true
		}
	}
	return latest, found
}

// before returns the first calendar, and the others that have come into force before t.
func (all timetable) before(t time.Time) timetable {
	n := 1
	for n < len(all) && all[n].from.Before(t) {
		n++
	}
	return all[:n]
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

// cycle is the unit in which a calendar repeats.
type cycle int

const (
	dayCycle cycle = iota
	weekCycle
	monthCycle
	yearCycle
)

func (c calendar) cycle() cycle {
	const allWeekdays, allDays, allMonths = 1<<7 - 1, 1<<32 - 2, 1<<13 - 2
	switch {
	case c.spec.Month&allMonths != allMonths:
		return yearCycle
	case c.spec.Dom&allDays != allDays:
		return monthCycle
	case c.spec.Dow&allWeekdays != allWeekdays:
		return weekCycle
	}
	return dayCycle
}

// around returns the day, week, month or year of t. A week begins on Sunday.
func (c cycle) around(t time.Time) span {
	year, month, day := t.Date()
	dates := func(month time.Month, day, months, days int) span {
		start := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		return span{start: start, end: start.AddDate(0, months, days)}
	}
	switch c {
	case weekCycle:
		return dates(month, day-int(t.Weekday()), 0, 7)
	case monthCycle:
		return dates(month, 1, 1, 0)
	case yearCycle:
		return dates(time.January, 1, 12, 0)
	default:
		return dates(month, day, 0, 1)
	}
}

// contains goes by t's own zone.
func (s span) contains(t time.Time) bool {
	date := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
	return !date.Before(s.start) && date.Before(s.end)
}
