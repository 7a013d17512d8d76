package calendar

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	_ "time/tzdata" // for machines without zone files

	cron "github.com/netresearch/go-cron"
)

// Calendar yields the due times of a cron expression in a time zone.
//
// The library only matches readings of the wall clock, which it gets as times in UTC. Given the zone, it would yield
// 02:30 twice when the clocks go back, and lose a day where they jump at midnight or by half an hour.
type Calendar struct {
	Cron string
	spec *cron.SpecSchedule
	Zone *time.Location
}

const (
	cronSyntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DomL | cron.DowOrDom
	allHours   = 1<<24 - 1
	// searchYears reaches the next 29 February, also across the year 2100.
	searchYears = 9
)

// Parse reads a cron expression and the name of a zone.
func Parse(expression, zone string) (Calendar, error) {
	location, err := time.LoadLocation(zone)
	if zone == "Local" || zone == "localtime" {
		err = errors.New("it may differ between the nodes")
	}
	if err != nil {
		return Calendar{}, fmt.Errorf(`the Zone %q is not valid (%w): use a name such as "Europe/Berlin"`, zone, err)
	}
	spec, err := parseCron(expression)
	if err != nil {
		return Calendar{}, fmt.Errorf(`the Cron %q is not valid (%w): write minute, hour, day of month, month and day of week, as in "30 2 * * *"`, expression, err)
	}
	return Calendar{Cron: expression, spec: spec, Zone: location}, nil
}

func parseCron(expression string) (*cron.SpecSchedule, error) {
	if strings.Contains(expression, "TZ=") {
		return nil, errors.New("the time zone belongs in Zone")
	}
	if strings.Contains(expression, "*-") || strings.Contains(expression, "?-") { // the library would read it as *
		return nil, errors.New("a range begins with a number, and a step is written */5")
	}
	if emptyItem.MatchString(expression) { // the library would skip it
		return nil, errors.New("a list has an empty item")
	}
	if fields := strings.Fields(expression); len(fields) == 5 {
		if err := checkDays(fields[2], fields[4]); err != nil {
			return nil, err
		}
		expression = listOverhangs(fields)
	}
	parsed, err := cron.MustNewParser(cronSyntax).Parse(expression)
	if err != nil {
		return nil, err
	}
	spec, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("it names no times of day")
	}
	spec.Location = time.UTC
	spec.MaxSearchYears = searchYears
	if spec.Next(time.Unix(0, 0)).IsZero() {
		return nil, errors.New("no year has such a day")
	}
	return spec, nil
}

var (
	emptyItem    = regexp.MustCompile(`(^|[\s,]),|,(\s|$)`)
	steppedRange = regexp.MustCompile(`-\w+/`)
	steppedDay   = regexp.MustCompile(`\w/`)
)

// checkDays refuses the forms that would not mean here what they mean in the crontab that they come from.
func checkDays(ofMonth, ofWeek string) error {
	everyDay := func(field string) bool { return field == "*" || field == "?" || field == "*/1" }
	switch {
	case strings.ContainsAny(ofWeek, "#Ll"), strings.ContainsAny(ofMonth, "Ww"):
		return errors.New("days such as MON#2, 5L and 15W are not supported; schedule more days, and let the workflow check the date")
	case steppedRange.MatchString(ofWeek): // the library counts Sunday twice in a range that wraps
		return errors.New("a range of weekdays cannot have a step; list the days")
	case steppedDay.MatchString(ofWeek): // the library would count on to Sunday
		return errors.New("only */ can begin a step of weekdays; list the days")
	case everyDay(ofMonth), everyDay(ofWeek):
		return nil
	case strings.HasPrefix(ofMonth, "*"), strings.HasPrefix(ofWeek, "*"):
		return errors.New("cron programs disagree on whether both day fields must match if one begins with */; " +
			"list the days if either may match, or else let the workflow check the date")
	}
	return nil
}

// Next returns the first due time after t, in UTC.
//
// An expression for every hour keeps its rhythm when the clocks change. Any other has each time of day once: a repeated
// one at its first occurrence, and a missing one at the moment of the jump, or a second earlier if that keeps its date.
func (c Calendar) Next(t time.Time) time.Time {
	byTimeOfDay := c.spec.Hour&allHours != allHours
	t = t.UTC()
	within := t
	for {
		start, end := c.period(within)
		offset := c.offset(within)
		reading := t.Add(offset)
		if byTimeOfDay && !start.IsZero() {
			before := start.Add(-time.Second)
			reading = later(reading, before.Add(c.offset(before)))
		}
		match := c.spec.Next(reading)
		due := match.Add(-offset)
		switch {
		case end.IsZero(), due.Before(end):
			return due
		case !byTimeOfDay, !match.Before(end.Add(c.offset(end))): // the jump does not skip it
		case match.Day() == end.In(c.Zone).Day():
			return end
		case t.Before(end.Add(-time.Second)):
			return end.Add(-time.Second)
		}
		within = end
		t = end.Add(-time.Second)
	}
}

// Latest returns the last due time that is not after t, in UTC.
func (c Calendar) Latest(t time.Time) time.Time {
	back := time.Minute
	for c.Next(t.Add(-back)).After(t) {
		back *= 2
	}
	due := c.Next(t.Add(-back))
	for step := back; step >= time.Second/2; step /= 2 { // a binary search, since there may be a month of minutes
		if next := c.Next(due.Add(step - time.Second/2)); !next.After(t) {
			due = next
		}
	}
	return due
}

// period returns a stretch of time around t in which the zone has one offset. A bound is zero if there is none.
func (c Calendar) period(t time.Time) (start, end time.Time) {
	start, end = t.In(c.Zone).ZoneBounds()
	if !end.IsZero() && !end.After(t) { // ZoneBounds ends a leap year a day early
		end = end.Add(24 * time.Hour)
	}
	return start.UTC(), end.UTC()
}

func (c Calendar) offset(t time.Time) time.Duration {
	_, seconds := t.In(c.Zone).Zone()
	return time.Duration(seconds) * time.Second
}

// Has reports whether a time is due.
func (c Calendar) Has(due time.Time) bool { return c.Next(due.Add(-time.Second)).Equal(due) }

// Timetable is the calendars of a schedule, in the order of its changes.
type Timetable []Era

// Era has the due times after from, until the next one takes over.
type Era struct {
	Calendar
	From time.Time
}

// Next returns the first due time after t, in the zone of its calendar.
func (all Timetable) Next(t time.Time) time.Time {
	due := all[0].Next(later(t, all[0].From))
	if len(all) > 1 && due.After(all[1].From) {
		return all[1:].Next(t)
	}
	return due.In(all[0].Zone)
}

// At returns the calendar in force at t.
func (all Timetable) At(t time.Time) Calendar {
	for len(all) > 1 && all[1].From.UnixMicro() <= t.UnixMicro() {
		all = all[1:]
	}
	return all[0].Calendar
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
