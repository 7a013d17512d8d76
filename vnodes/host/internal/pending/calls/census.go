package calls

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Outlook says what a record of a backup will have the cluster do once it is restored.
type Outlook uint8

const (
	noCall Outlook = iota
	dueTimer
	laterTimer
	pendingMessage
	pendingTask // or its result
	parkedCall
)

// OutlookOf returns the outlook of any record, in a cluster whose time is now.
func OutlookOf(key, value []byte, now time.Time) Outlook {
	c, err := Parse(key, value)
	switch {
	case err != nil || c.Kind == Chore:
		return noCall
	case c.Parked():
		return parkedCall
	case c.Kind == Message:
		return pendingMessage
	case c.Kind != Timer:
		return pendingTask
	case c.Time <= hidden.Time(now):
		return dueTimer
	}
	return laterTimer
}

// Census counts the calls of a backup.
type Census struct {
	Timers   int64 `json:"timers"`
	Due      int64 `json:"timers_due"` // those of the timers that run at once
	Messages int64 `json:"messages"`
	Tasks    int64 `json:"tasks"`
	Parked   int64 `json:"parked"` // these stay parked, and count nowhere else
}

// Add counts a record.
func (c *Census) Add(o Outlook) {
	switch o {
	case dueTimer:
		c.Timers++
		c.Due++
	case laterTimer:
		c.Timers++
	case pendingMessage:
		c.Messages++
	case pendingTask:
		c.Tasks++
	case parkedCall:
		c.Parked++
	}
}

// Pending is the number of calls that will run.
func (c *Census) Pending() int64 { return c.Timers + c.Messages + c.Tasks }
