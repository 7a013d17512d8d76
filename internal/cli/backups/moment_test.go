package backups

import (
	"testing"
	"time"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 3, 1, 15, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"2026-03-01T13:05:09Z":         "13:05:09",
		"2026-03-01T08:05:09.25-05:00": "13:05:09.25",
		"2026-03-01 14:05:09":          "13:05:09",
		"2026-03-01 14:05":             "13:05:00",
		"14:05:09":                     "13:05:09",
		"13:05:09Z":                    "13:05:09",
		"10m ago":                      "13:50:00",
		"1d2h ago":                     "12:00:00",
		"-2d":                          "14:00:00",
		"1d-2h ago":                    "refused",
		"1.5d ago":                     "refused",
		"-90s":                         "13:58:30",
		"":                             "refused",
		"10m":                          "refused",
		"yesterday":                    "refused",
		"2026-03-01":                   "refused", // its beginning, or its end?
		"2026-03-01T15:00:00Z":         "refused", // the future
		"0001-01-01T00:00:00Z":         "refused", // it would stand for the newest
	} {
		got := "refused"
		if at, err := parseMoment(text, now); err == nil {
			got = at.UTC().Format("15:04:05.999")
		}
		if got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
	fixed := now.Add(-time.Second + 1500*time.Microsecond)
	if at, err := parseMoment(momentText(fixed), now); err != nil || at.Before(fixed) || at.Sub(fixed) >= time.Millisecond {
		t.Errorf("%s does not choose the segment of %s: %v", at, fixed, err)
	}
}
