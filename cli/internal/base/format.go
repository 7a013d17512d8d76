package base

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// StatusText is a member's status, and whether it is about to stop or slow.
func StatusText(m *admin.MemberView) string {
	text := m.Status
	if m.Draining {
		text += ",draining"
	}
	if m.Slow != nil && m.Up {
		text += ",slow"
	}
	return text
}

// Size is a number of bytes for people.
func Size(n int64) string {
	units := []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	v := float64(n)
	u := 0
	for v >= 1000 && u < len(units)-1 {
		v /= 1000
		u++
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

// ProgressClauses describes a change. What blocks it comes first, since a terminal may truncate the line.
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

// Progress tells on stderr how far something is: on a terminal in one line that is drawn
// anew, else now and then. Its goroutine ends with End.
type Progress struct {
	what    string
	Begun   time.Time
	steps   int64
	Done    atomic.Int64 // of steps
	Records atomic.Int64
	Bytes   atomic.Int64

	stop   context.CancelFunc
	ticker sync.WaitGroup
}

// NewProgress begins to tell of what, which takes so many steps.
func (a *App) NewProgress(what string, steps int) *Progress {
	ctx, stop := context.WithCancel(context.Background())
	p := &Progress{what: what, Begun: time.Now(), steps: int64(steps), stop: stop}
	tell, every := a.ProgressPrinter()
	p.ticker.Go(func() {
		for system.Sleep(ctx, every) {
			tell(p.line())
		}
		Redraw(a.Err, "")
	})
	return p
}

// End stops telling. It is called once.
func (p *Progress) End() {
	p.stop()
	p.ticker.Wait()
}

// Step counts one part as done.
func (p *Progress) Step() { p.Done.Add(1) }

// Add counts records and their bytes.
func (p *Progress) Add(records, bytes int64) {
	p.Records.Add(records)
	p.Bytes.Add(bytes)
}

func (p *Progress) line() string {
	took := time.Since(p.Begun)
	done := p.Done.Load()
	left := "-"
	if done > 0 {
		left = (took * time.Duration(p.steps-done) / time.Duration(done)).Round(time.Second).String()
	}
	percent := 100 * float64(done) / float64(max(p.steps, 1))
	return fmt.Sprintf("%s %s %3.0f%%: %d records, %s, %s/s, %s left",
		p.what, Gauge(percent), percent, p.Records.Load(), Size(p.Bytes.Load()), Size(int64(float64(p.Bytes.Load())/took.Seconds())), left)
}

// How often progress is shown. On a terminal its line is redrawn.
const (
	terminalProgress = time.Second
	plainProgress    = 10 * time.Second
)

// ProgressPrinter is how often to say on stderr how something goes, and what says it.
func (a *App) ProgressPrinter() (tell func(line string), every time.Duration) {
	if IsTerminal(a.Err) {
		return func(line string) { Redraw(a.Err, line) }, terminalProgress
	}
	return func(line string) { a.Note("%s", line) }, plainProgress
}
