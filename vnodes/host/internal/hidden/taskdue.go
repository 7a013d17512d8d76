package hidden

import "time"

// longestPause is more than a task ever waits for its next try.
const longestPause = 10 * time.Minute

// TaskDue returns when a task of time t is due. Nobody sets a task for a date, so one that is far ahead was stored
// before the clocks were set back, and is due now.
func TaskDue(t, now uint64) uint64 {
	if t > now+uint64(longestPause.Microseconds()) {
		return now
	}
	return t
}
