package calendar

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestDropsOfChanges(t *testing.T) {
	const layout = "01-02T15:04" // in UTC, in a year whose 4 January is a Sunday
	at := func(text string) time.Time {
		parsed, err := time.Parse("2006-"+layout, "2026-"+text)
		if err != nil {
			t.Fatal(err)
		}
		return parsed
	}
	// A calendar is written "from zone cron".
	for name, c := range map[string]struct{ calendars, want []string }{
		"earlier":                  {[]string{"01-01T00:00 UTC 0 5 * * *", "01-02T03:00 UTC 0 2 * * *"}, []string{"01-02T02:00"}},
		"earlier, in time":         {[]string{"01-01T00:00 UTC 0 5 * * *", "01-02T01:00 UTC 0 2 * * *"}, nil},
		"earlier, after the run":   {[]string{"01-01T00:00 UTC 0 5 * * *", "01-02T06:00 UTC 0 2 * * *"}, nil},
		"later, after both":        {[]string{"01-01T00:00 UTC 0 1 * * *", "01-02T23:30 UTC 0 23 * * *"}, nil},
		"hourly":                   {[]string{"01-01T00:00 UTC 30 * * * *", "01-02T03:25 UTC 20 * * * *"}, []string{"01-02T03:20"}},
		"weekly":                   {[]string{"01-01T00:00 UTC 0 0 * * FRI", "01-07T00:00 UTC 0 0 * * MON"}, []string{"01-05T00:00"}},
		"weekly, after Sunday":     {[]string{"01-01T00:00 UTC 0 0 * * SUN", "01-06T00:00 UTC 0 0 * * MON"}, nil},
		"yearly":                   {[]string{"01-01T00:00 UTC 0 0 1 6 *", "03-01T00:00 UTC 0 0 1 2 *"}, []string{"02-01T00:00"}},
		"a zone to the west":       {[]string{"01-01T00:00 UTC 0 2 * * *", "01-02T12:00 America/New_York 0 2 * * *"}, nil},
		"monthly, to the west":     {[]string{"01-01T00:00 UTC 0 2 1 * *", "02-10T12:00 America/New_York 0 2 1 * *"}, nil},
		"a zone to the east":       {[]string{"01-01T00:00 UTC 30 23 * * *", "01-02T22:45 Europe/Berlin 30 23 * * *"}, []string{"01-02T22:30"}},
		"east, into the next date": {[]string{"01-01T00:00 UTC 0 8,20 * * *", "01-02T18:00 Asia/Tokyo 0 2 * * *"}, []string{"01-02T17:00"}},
		"east, over two dates":     {[]string{"01-01T00:00 America/Los_Angeles 0 23 * * *", "01-03T04:00 UTC 0 2 * * *"}, []string{"01-02T02:00", "01-03T02:00"}},
		"east, over two months":    {[]string{"01-01T00:00 UTC 0 23 L * *", "02-28T20:00 Asia/Tokyo 0 2 1 * *"}, []string{"01-31T17:00", "02-28T17:00"}},
		"hourly, in another zone":  {[]string{"01-01T00:00 UTC 0 * * * *", "01-02T12:30 Asia/Tokyo 0 * * * *"}, nil},
		"a day without a midnight": {[]string{"01-01T00:00 America/Santiago 30 23 * * *", "09-06T15:00 America/Santiago 0 2 * * *"}, []string{"09-06T05:00"}},
		"there and back, in time":  {[]string{"01-01T00:00 UTC 0 5 * * *", "01-02T03:00 UTC 0 2 * * *", "01-02T03:30 UTC 0 5 * * *"}, nil},
		"there and back, too late": {[]string{"01-01T00:00 UTC 0 5 * * *", "01-02T03:00 UTC 0 2 * * *", "01-02T07:00 UTC 0 5 * * *"}, []string{"01-02T02:00"}},
		"twice, after a due time":  {[]string{"01-01T00:00 UTC 0 2 * * *", "01-02T03:00 UTC 0 5 * * *", "01-02T04:00 UTC 0 1 * * *"}, nil},
		"the same instants":        {[]string{"01-01T00:00 UTC 0 23 * * *", "01-02T23:30 Europe/Berlin 0 0 * * *"}, nil},
		"daily, within an hour":    {[]string{"01-01T00:00 UTC 0 1 * * *", "01-02T01:30 UTC 30 2 * * *", "01-02T02:15 UTC 0 2 * * *"}, nil},
		"twice a month":            {[]string{"01-01T00:00 UTC 0 9 1,15 * *", "01-12T00:00 UTC 0 9 1,10 * *"}, []string{"01-10T09:00"}},
		"twice a day":              {[]string{"01-01T00:00 UTC 0 6,18 * * *", "01-02T17:30 UTC 0 5,17 * * *"}, []string{"01-02T17:00"}},
		"twice a day, later":       {[]string{"01-01T00:00 UTC 0 6,18 * * *", "01-02T08:00 UTC 0 7,19 * * *"}, nil},
		"monthly, within a week":   {[]string{"01-01T00:00 UTC 0 9 30 * *", "03-10T00:00 UTC 0 9 2 * *"}, []string{"03-02T09:00"}},
		"monthly, after both":      {[]string{"01-01T00:00 UTC 0 9 2 * *", "03-31T00:00 UTC 0 9 30 * *"}, nil},
		"the same next time":       {[]string{"01-01T00:00 UTC 0 9 15,L * *", "02-09T00:00 UTC 0 9 1,15 * *"}, []string{"02-01T09:00"}},
		"to weekdays":              {[]string{"01-01T00:00 UTC 0 5 * * *", "01-06T03:00 UTC 0 2 * * 1-5"}, []string{"01-06T02:00"}},
		"a later change":           {[]string{"01-01T00:00 UTC 0 9 15,25 * *", "02-09T00:00 UTC 0 9 1,25 * *", "02-10T00:00 UTC 0 9 1,26 * *"}, []string{"02-01T09:00"}},
		"less often":               {[]string{"01-01T00:00 UTC * * * * *", "01-12T00:00 UTC 0 0 1 * *"}, nil},
		"more often":               {[]string{"01-01T00:00 UTC 0 0 1 * *", "01-12T00:00 UTC * * * * *"}, nil},
	} {
		var times Timetable
		for _, line := range c.calendars {
			fields := strings.SplitN(line, " ", 3)
			parsed, err := Parse(fields[2], fields[1])
			if err != nil {
				t.Fatal(err)
			}
			times = append(times, Era{parsed, at(fields[0])})
		}
		var got []string
		for _, change := range times.Changes() {
			for _, d := range times.DropsOf(change) {
				got = append(got, d.Due.UTC().Format(layout))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: dropped %v, want %v", name, got, c.want)
		}
	}
}

// The test counts the runs of every date near the change, with no idea of which ones the change can reach.
func TestEveryDateThatLosesARunHasADrop(t *testing.T) {
	zones := []string{"Pacific/Pago_Pago", "America/Los_Angeles", "UTC", "Europe/Berlin", "Asia/Kolkata", "Asia/Tokyo", "Pacific/Kiritimati"}
	drawCalendar := func(t *rapid.T) Calendar {
		var hours []string
		for _, hour := range rapid.SliceOfNDistinct(rapid.IntRange(0, 23), 1, 3, rapid.ID).Draw(t, "hours") {
			hours = append(hours, strconv.Itoa(hour))
		}
		c, err := Parse("0 "+strings.Join(hours, ",")+" * * *", rapid.SampledFrom(zones).Draw(t, "zone"))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	rapid.Check(t, func(t *rapid.T) {
		began := time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC) // clocks change on the 8th and the 29th
		from := began.Add(5*24*time.Hour + time.Duration(rapid.IntRange(0, 25*24*4).Draw(t, "quarters"))*15*time.Minute)
		old := Era{drawCalendar(t), began}
		changed := Era{drawCalendar(t), from}
		times := Timetable{old, changed}
		byDate := func(times Timetable) map[string][]time.Time {
			dates := map[string][]time.Time{}
			for due := times.Next(began); due.Before(from.AddDate(0, 0, 6)); due = times.Next(due) {
				dates[due.Format(time.DateOnly)] = append(dates[due.Format(time.DateOnly)], due)
			}
			return dates
		}
		runs := byDate(times)
		oldRuns := byDate(Timetable{old})
		newRuns := byDate(Timetable{{Calendar: changed.Calendar}})

		var got, want []string
		for days := -3; days <= 3; days++ {
			date := from.AddDate(0, 0, days).Format(time.DateOnly)
			short := len(runs[date]) < min(len(oldRuns[date]), len(newRuns[date]))
			if short && slices.ContainsFunc(newRuns[date], func(due time.Time) bool { return !times.has(due) }) {
				want = append(want, date)
			}
		}
		for _, change := range times.Changes() {
			for _, d := range times.DropsOf(change) {
				got = append(got, d.Due.Format(time.DateOnly))
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("at %v: drops on %v, want %v", from, got, want)
		}
	})
}
