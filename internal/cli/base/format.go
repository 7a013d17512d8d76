package base

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
)

// StatusText is a member's status, and whether it is about to stop.
func StatusText(m *admin.MemberView) string {
	if m.Draining {
		return m.Status + ",draining"
	}
	return m.Status
}

// Size is a number of bytes for people.
func Size(n int64) string {
	units := []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	v, u := float64(n), 0
	for v >= 1000 && u < len(units)-1 {
		v, u = v/1000, u+1
	}
	if u == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, units[u])
}

// Mark is yes or no in a table.
func Mark(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// Dash stands for an empty cell.
func Dash(s string) string { return cmp.Or(s, "-") }

// LocalTime formats t in the local time zone.
func LocalTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// RateText has enough digits for one request a minute.
func RateText(perSecond float64) string {
	if perSecond > 0 && perSecond < 10 {
		return fmt.Sprintf("%.2f", perSecond)
	}
	return fmt.Sprintf("%.0f", perSecond)
}

// Gauge is a bar of ten places that is full as far as percent says.
func Gauge(percent float64) string {
	full := min(max(int(percent/10), 0), 10)
	return "[" + strings.Repeat("#", full) + strings.Repeat(".", 10-full) + "]"
}

// LevelOf is the level of health, which nodes of older versions do not send.
func LevelOf(level string, healthy bool) string {
	if healthy {
		return admin.Healthy
	}
	return cmp.Or(level, "unhealthy")
}

// MovingLine counts the transfers, and adds their progress. Older nodes send no change.
func MovingLine(m admin.MovingView, c *admin.ChangeProgress) string {
	if c == nil {
		c = &admin.ChangeProgress{Percent: m.Percent, RecordsPerS: m.RecordsPer, BytesPerS: m.BytesPerS, ETAS: m.ETAS}
	}
	return fmt.Sprintf("%d active, %d waiting", m.Active, m.Waiting) + ProgressClauses(c)
}

// ProgressClauses describes a change. What blocks it comes first, since a terminal may cut the line.
func ProgressClauses(c *admin.ChangeProgress) (text string) {
	if c.WaitsFor != "" {
		text += "; waiting for " + c.WaitsFor
	}
	if c.Percent > 0 {
		text += fmt.Sprintf("; %.1f%% done", c.Percent)
	}
	if c.BytesPerS > 0 {
		text += fmt.Sprintf("; %d records/s, %s/s", c.RecordsPerS, Size(c.BytesPerS))
	}
	if c.ETAS > 0 {
		text += fmt.Sprintf("; %s left", time.Duration(c.ETAS)*time.Second)
	}
	if c.TotalBytes > 0 {
		text += fmt.Sprintf("; %s of %s", Size(c.Bytes), Size(c.TotalBytes))
	}
	return text
}

// SlotText is a replica's place in its list, or the node that a fallback stands in for.
func SlotText(slot int, fallbackFor string) string {
	switch {
	case fallbackFor != "":
		return "for:" + fallbackFor
	case slot < 0:
		return "-"
	}
	return strconv.Itoa(slot)
}
