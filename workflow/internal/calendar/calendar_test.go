package calendar

import (
	"strings"
	"testing"
	"time"
)

func TestDueTimes(t *testing.T) {
	for _, tc := range []struct{ name, cron, zone, after, want string }{
		{"a missing time", "30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", "03-28 03:00+0200, 03-29 02:30+0200"},
		{"two missing times", "0,30 2,3 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", "03-28 03:00+0200, 03-28 03:30+0200"},
		{"a repeated time", "30 2 * * *", "Europe/Berlin", "2027-10-30T12:00:00Z", "10-31 02:30+0200, 11-01 02:30+0100"},
		{"from the repeated hour", "30 2 * * *", "Europe/Berlin", "2027-10-31T01:10:00Z", "11-01 02:30+0100"},
		{"hourly, forward", "30 * * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", "03-28 01:30+0100, 03-28 03:30+0200"},
		{"hourly, back", "0 * * * *", "Europe/Berlin", "2027-10-30T23:30:00Z", "10-31 02:00+0200, 10-31 02:00+0100, 10-31 03:00+0100"},
		{"no midnight", "@daily", "America/Sao_Paulo", "2017-10-14T12:00:00Z", "10-15 01:00-0200, 10-16 00:00-0200"},
		{"half an hour", "15 2 * * *", "Australia/Lord_Howe", "2023-09-30T00:00:00Z", "10-01 02:30+1100, 10-02 02:15+1100"},
		{"the end of a leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", "12-31 12:00+0100, 01-01 12:00+0100"},
		{"eight years ahead", "0 0 29 2 *", "Europe/Berlin", "2096-03-01T00:00:00Z", "02-29 00:00+0100"},
		{"the last day", "0 0 L * *", "UTC", "2027-02-01T00:00:00Z", "02-28 00:00+0000, 03-31 00:00+0000"},
		{"a range from hour 24", "0 24-1 * * *", "UTC", "2027-01-01T12:00:00Z", "01-02 00:00+0000, 01-02 01:00+0000, 01-03 00:00+0000"},
		{"a range to day 0", "0 0 30-0 * *", "UTC", "2027-01-01T12:00:00Z", "01-30 00:00+0000, 01-31 00:00+0000, 03-30 00:00+0000"},
		{"a step from minute 60", "60/020 * * * *", "UTC", "2027-01-01T12:30:00Z", "01-01 12:40+0000, 01-01 13:00+0000"},
		{"a date or a weekday", "0 0 3 * MON", "UTC", "2027-01-01T00:00:00Z", "01-03 00:00+0000, 01-04 00:00+0000"},
	} {
		c, err := Parse(tc.cron, tc.zone)
		if err != nil {
			t.Fatal(err)
		}
		due, _ := time.Parse(time.RFC3339, tc.after)
		for want := range strings.SplitSeq(tc.want, ", ") {
			due = c.Next(due)
			if got := due.In(c.Zone).Format("01-02 15:04-0700"); got != want {
				t.Errorf("%s: got %s, want %s", tc.name, got, want)
			}
		}
	}
}

func TestDailyJobIsDueOnceEachDay(t *testing.T) {
	for _, zone := range []string{"Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "America/Nuuk", "Australia/Lord_Howe", "Africa/Casablanca", "Antarctica/Troll"} {
		for _, cron := range []string{"0 0 * * *", "45 1 * * *", "0 2 * * *", "0 3 * * *", "30 23 * * *"} {
			c, err := Parse(cron, zone)
			if err != nil {
				t.Fatal(err)
			}
			due := time.Date(2027, 12, 31, 23, 59, 0, 0, c.Zone)
			for day := 1; day <= 366; day++ {
				due = c.Next(due).In(c.Zone)
				if due.YearDay() != day {
					t.Fatalf("%q in %s: due time %d of the year is %v", cron, zone, day, due)
				}
			}
		}
	}
}

func TestLatestUndoesNext(t *testing.T) {
	for _, cron := range []string{"* * * * *", "30 2 * * *", "*/7 1-3 L * *", "0 0 29 2 *", "* * * 3 *"} {
		c, err := Parse(cron, "Europe/Berlin")
		if err != nil {
			t.Fatal(err)
		}
		for at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); at.Year() == 2027; at = at.Add(201*time.Hour + 470*time.Second) {
			due := c.Latest(at)
			if !c.Has(due) || due.After(at) || !c.Next(due).After(at) {
				t.Fatalf("the latest of %q at %v is %v", cron, at, due)
			}
		}
	}
}
