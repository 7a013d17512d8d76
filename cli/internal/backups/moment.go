package backups

import (
	"strings"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// parseMoment reads the value of --at.
func parseMoment(text string, now time.Time) (time.Time, error) {
	const hint = `write 2026-03-01T14:05:09Z or "2026-03-01 23:05:09+0900"; "2026-03-01 14:05:09" or 14:05:09 in this machine's time zone; or "10m ago"`
	t, ok := base.ReadMoment(strings.TrimSpace(text), now)
	switch {
	case !ok || t.IsZero():
		return t, base.Usagef(hint, "--at %q is no time", text)
	case t.After(now.Add(time.Minute)):
		return t, base.Usagef("check its time zone; without --at the newest state is restored", "--at %s lies %s in the future", text, t.Sub(now).Round(time.Second))
	}
	return t, nil
}

// momentText is a value of --at that chooses the segment of time t.
func momentText(t time.Time) string {
	return t.Add(time.Millisecond - 1).Local().Format("2006-01-02T15:04:05.000Z07:00")
}
