package taskcall

import "time"

const (
	// recoveryTime keeps a task whose retries fail within seconds from seeming to recover during each of them.
	recoveryTime = time.Minute
	// manyFailures is from how many failed tries on only beats show a recovery.
	manyFailures = 3
)

// RecoversAfter returns for how long a retry must run until its task, of which so many tries have failed, no longer
// counts as one that keeps failing. Otherwise a task of hours whose first try has failed would raise an alert until it ends.
//
// ok is false if running shows nothing, because the retry may just hang as the earlier tries did. Only the try's own
// node knows its beats, but a try that has outlasted its Heartbeat must have beaten.
func (p *Policy) RecoversAfter(failed int) (running time.Duration, ok bool) {
	if failed >= manyFailures {
		return max(recoveryTime, p.Heartbeat), p.Heartbeat > 0
	}
	return recoveryTime, p.Heartbeat > 0 || p.Timeout > 0
}
