package calendar

import (
	"iter"
	"slices"
	"time"
)

// This file finds the runs that a change of a schedule's times drops or repeats.

// Change is the moment at which a calendar takes over from a different one.
type Change struct {
	Era
	old Calendar
}

// Changes leaves out each calendar that equals the one before it.
func (all Timetable) Changes() (changes []Change) {
	for i, c := range all[1:] {
		old := all[i].Calendar
		if c.Cron != old.Cron || c.Zone.String() != old.Zone.String() {
			changes = append(changes, Change{Era: c, old: old})
		}
	}
	return changes
}

// Drop is a due time of a new calendar that had passed at the change, while its counterpart in the old one was to come.
type Drop struct {
	Due  time.Time
	Span Span
}

// DropsOf returns, in order, a drop for each day that a change leaves with fewer runs than either calendar has in it. It
// does the same for the week, month or year in which both calendars repeat, unless one of its days has a drop.
func (all Timetable) DropsOf(change Change) (drops []Drop) {
	for _, c := range []cycle{dayCycle, max(change.cycle(), change.old.cycle())} {
		for _, s := range change.spans(c) {
			if slices.ContainsFunc(drops, func(d Drop) bool { return s.Contains(d.Due) }) {
				continue
			}
			if due, found := all.droppedIn(s, change); found {
				drops = append(drops, Drop{Due: due, Span: s})
			}
		}
	}
	slices.SortFunc(drops, func(a, b Drop) int { return a.Due.Compare(b.Due) })
	return drops
}

// Repeat is a due time of a new calendar whose counterpart in the old one, Of, has had its run.
type Repeat struct{ Due, Of time.Time }

// RepeatsOf mirrors DropsOf: it returns a repeat for each span that has more runs than either calendar has in it. started
// has the latest due times with a run, in order, also those that an operator has asked for.
func (all Timetable) RepeatsOf(change Change, started []time.Time) (repeats []Repeat) {
	for _, c := range []cycle{dayCycle, max(change.cycle(), change.old.cycle())} {
		for _, s := range change.spans(c) {
			repeat, found := all.repeatedIn(s, change, started)
			if found && !slices.ContainsFunc(repeats, func(r Repeat) bool { return s.Contains(r.Due) }) {
				repeats = append(repeats, repeat)
			}
		}
	}
	return repeats
}

func (all Timetable) repeatedIn(s Span, change Change, started []time.Time) (repeat Repeat, found bool) {
	runs := all.countIn(s)
	for _, due := range started {
		if due.After(change.From) || !s.Contains(due.In(all.At(due).Zone)) {
			continue
		}
		repeat.Of = due
		if !all.has(due) {
			runs++
		}
	}
	changed := Timetable{{Calendar: change.Calendar}}
	unchanged := Timetable{{Calendar: change.old}}
	if repeat.Of.IsZero() || runs <= max(changed.countIn(s), unchanged.countIn(s)) {
		return repeat, false
	}
	for due := range changed.dueIn(s) {
		if due.After(change.From) && all.has(due) && !unchanged.has(due) {
			repeat.Due = due
			return repeat, true
		}
	}
	return repeat, false
}

// spans returns those that the change falls into, by the clock of either zone or of one between them. Any other span
// follows one calendar alone.
func (change Change) spans(c cycle) (spans []Span) {
	first := c.around(change.From.In(change.old.Zone))
	last := c.around(change.From.In(change.Zone))
	if last.start.Before(first.start) {
		first, last = last, first
	}
	for s := first; !s.start.After(last.start); s = c.around(s.end) {
		spans = append(spans, s)
	}
	return spans
}

// droppedIn returns the latest due time of the new calendar that has had no run, if the change leaves s short of runs.
func (all Timetable) droppedIn(s Span, change Change) (latest time.Time, found bool) {
	changed := Timetable{{Calendar: change.Calendar}}
	unchanged := Timetable{{Calendar: change.old}}
	without := all.before(change.From)
	with := append(slices.Clip(without), change.Era)
	expected := min(changed.countIn(s), unchanged.countIn(s))
	if all.countIn(s) >= expected || with.countIn(s) >= without.countIn(s) {
		return time.Time{}, false
	}
	for due := range changed.dueIn(s) {
		if !due.After(change.From) && !all.has(due) { // two zones may give one instant different dates
			latest = due
			found = true
		}
	}
	return latest, found
}

// before returns the first calendar, and the others that have come into force before t.
func (all Timetable) before(t time.Time) Timetable {
	n := 1
	for n < len(all) && all[n].From.Before(t) {
		n++
	}
	return all[:n]
}

func (all Timetable) has(due time.Time) bool { return all.Next(due.Add(-time.Second)).Equal(due) }

func (all Timetable) countIn(s Span) (n int) {
	for range all.dueIn(s) {
		n++
	}
	return n
}

// dueIn yields the first maxCounted due times in s.
func (all Timetable) dueIn(s Span) iter.Seq[time.Time] {
	const widestOffset = 15 * time.Hour // of any zone
	return func(yield func(time.Time) bool) {
		due := all.Next(s.start.Add(-widestOffset))
		for n := 0; n < maxCounted && due.Before(s.end.Add(widestOffset)); due = all.Next(due) {
			if !s.Contains(due) {
				continue
			}
			if !yield(due) {
				return
			}
			n++
		}
	}
}

// Span is a range of dates. It begins at another instant in each zone: a daily job's 2 January has had its run, in
// whichever zone that was due.
type Span struct{ start, end time.Time } // midnights in UTC

// cycle is the unit in which a calendar repeats.
type cycle int

const (
	dayCycle cycle = iota
	weekCycle
	monthCycle
	yearCycle
)

func (c Calendar) cycle() cycle {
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
func (c cycle) around(t time.Time) Span {
	year, month, day := t.Date()
	dates := func(month time.Month, day, months, days int) Span {
		start := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		return Span{start: start, end: start.AddDate(0, months, days)}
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

// Contains goes by t's own zone.
func (s Span) Contains(t time.Time) bool {
	date := time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
	return !date.Before(s.start) && date.Before(s.end)
}

// maxCounted keeps a command short that compares two calendars.
const maxCounted = 5000
