package backups

import (
	"testing"
	"time"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 3, 1, 15, 0, 0, 0, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		"2026-03-01T13:05:09Z":          "13:05:09",
		"2026-03-01T08:05:09.25-05:00":  "13:05:09.25",
		"2026-03-01 14:05:09":           "13:05:09",
		"2026-03-01 14:05":              "13:05:00",
		"14:05:09":                      "13:05:09",
		"13:05:09Z":                     "13:05:09",
		"2026-03-01 22:05:09+0900":      "13:05:09",
		"2026-03-01 22:05:09 +09:00":    "13:05:09",
		"2026-03-01 22:05:09.5+09":      "13:05:09.5",
		"2026-03-01 22:05:09 +0900 JST": "13:05:09",
		"2026-03-01 13:05:09 UTC":       "13:05:09",
		"2026-03-01t13:05:09z":          "13:05:09",
		"2026/03/01 14:05:09":           "13:05:09",
		"20260301T130509Z":              "13:05:09",
		"Sun, 01 Mar 2026 13:05:09 GMT": "13:05:09",
		"Sun Mar  1 13:05:09 UTC 2026":  "13:05:09",
		"@1772370309":                   "13:05:09",
		"9:05":                          "08:05:00",
		"22:05+0900":                    "13:05:00",
		"2026-03-01 08:05:09 CST":       "refused", // of Chicago, or of China?
		"1w ago":                        "14:00:00",
		"1w2d1h ago":                    "13:00:00",
		"10 minutes ago":                "13:50:00",
		"1 hour 5 min ago":              "12:55:00",
		"1 month ago":                   "refused",
		"99999w ago":                    "refused",
		"10m ago":                       "13:50:00",
		"1d2h ago":                      "12:00:00",
		"-2d":                           "14:00:00",
		"1d-2h ago":                     "refused",
		"1.5d ago":                      "refused",
		"-90s":                          "13:58:30",
		"":                              "refused",
		"10m":                           "refused",
		"yesterday":                     "refused",
		"2026-03-01":                    "refused", // its beginning, or its end?
		"2026-03-01T15:00:00Z":          "refused", // the future
		"0001-01-01T00:00:00Z":          "refused", // it would stand for the newest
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
