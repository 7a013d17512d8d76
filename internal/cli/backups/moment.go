package backups

import (
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/cli/base"
)

// parseMoment reads the value of --at.
func parseMoment(text string, now time.Time) (time.Time, error) {
	const hint = `write 2026-03-01T14:05:09Z, "2026-03-01 14:05:09" or 14:05:09 in this machine's time zone, or "10m ago"`
	t, ok := readMoment(strings.TrimSpace(text), now)
	switch {
	case !ok || t.IsZero():
		return t, base.Usagef(hint, "--at %q is no time", text)
	case t.After(now.Add(time.Minute)):
		return t, base.Usagef("check its time zone; without --at the newest state is restored", "--at %s lies %s in the future", text, t.Sub(now).Round(time.Second))
	}
	return t, nil
}

func readMoment(text string, now time.Time) (time.Time, bool) {
	if ago, ok := strings.CutSuffix(text, "ago"); ok || strings.HasPrefix(text, "-") {
		d, err := base.ParseDuration(strings.TrimPrefix(strings.TrimSpace(ago), "-"))
		return now.Add(-d.Abs()), err == nil
	}
	if len(text) > 2 && text[2] == ':' {
		text = now.Format(time.DateOnly) + "T" + text
	}
	text = strings.Replace(text, " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04"} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// momentText is a value of --at that chooses the segment of time t.
func momentText(t time.Time) string {
	return t.Add(time.Millisecond - 1).Local().Format("2006-01-02T15:04:05.000Z07:00")
}
