package workflow

import (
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

// drop is a span without a run: at a change its old due time was still to come, and its new one had passed.
type drop struct {
	changed time.Time
	due     time.Time // the new one
}

// drops returns one for each span that the changes leave without a run. lastRun is the due time of the last run, in
// the zone in which it was due.
func (all timetable) drops(lastRun time.Time) (drops []drop) {
	var dropped []time.Time // the old due times
	for _, change := range all.changes() {
		pending := change.old.next(change.from).In(change.old.zone)
		for _, s := range change.spansAround(pending) {
			passed, found := s.first(change.calendar, time.Time{})
			if !found || passed.After(change.from) || slices.ContainsFunc(dropped, s.contains) {
				continue
			}
			takenUp := !passed.After(lastRun) || change.old.has(passed) // as when two zones name one instant
			if takenUp || s.contains(lastRun) || all.isDueIn(s) {
				continue
			}
			drops = append(drops, drop{changed: change.from, due: passed})
			dropped = append(dropped, pending)
		}
	}
	return drops
}

func (all timetable) isDueIn(s span) bool {
	for i, c := range all {
		due, found := s.first(c.calendar, c.from)
		if found && (i == len(all)-1 || !due.After(all[i+1].from)) {
			return true
		}
	}
	return false
}

// span is an hour, day, week, month or year. All but an hour are dates, so they begin at another instant in each zone:
// a daily job's 2 January has had its run, in whichever zone that was due.
type span struct {
	start, end time.Time
	ofDates    bool // start and end are midnights in UTC
}

// spansAround returns the spans that contain t, the shortest first. A week begins on Sunday. The hour is among them only
// if the new calendar has several due times on that day.
func (c calendarChange) spansAround(t time.Time) []span {
	year, month, day := t.Date()
	dates := func(month time.Month, day, months, days int) span {
		start := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		return span{start: start, end: start.AddDate(0, months, days), ofDates: true}
	}
	spans := []span{
		dates(month, day, 0, 1),
		dates(month, day-int(t.Weekday()), 0, 7),
		dates(month, 1, 1, 0),
		dates(time.January, 1, 12, 0),
	}
	first, _ := spans[0].first(c.calendar, time.Time{})
	if _, several := spans[0].first(c.calendar, first); several {
		hour := t.Add(-time.Duration(t.Minute())*time.Minute - time.Duration(t.Second())*time.Second)
		spans = slices.Insert(spans, 0, span{start: hour, end: hour.Add(time.Hour)})
	}
	return spans
}

// contains goes by t's own zone.
func (s span) contains(t time.Time) bool {
	if s.ofDates {
		t = time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
	}
	return !t.Before(s.start) && t.Before(s.end)
}

// first returns the first due time of c in s that is later than after.
func (s span) first(c calendar, after time.Time) (due time.Time, found bool) {
	start := s.start
	if s.ofDates {
		start = time.Date(start.Year(), start.Month(), start.Day(), 0, 0, 0, 0, c.zone)
	}
	if !s.contains(start) { // where the clocks skip midnight, time.Date may give an hour of the day before
		start = start.Add(time.Hour)
	}
	due = c.next(later(after, start.Add(-time.Second))).In(c.zone)
	return due, s.contains(due)
}
