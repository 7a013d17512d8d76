package slot

import "time"

// A caller's command may take so long that its vnode is Busy. If the leader gave way then, the outcome would be
// discarded, and the next leader would run the command with the same result. So the leader stays until the command's
// deadline, or until the handler counts as hanging. It does not stay for a handler that only waits for the disk:
// another replica's may be sound.

// reportLasts is how long a call of StillWorking counts. They come every 100 ms, and the last one must cover the
// proposal of the command's outcome.
const reportLasts = 500 * time.Millisecond

// StillWorking implements contain.Observer.
func (x *running) StillWorking() {
	if now := time.Now(); now.Before(x.r.Deadline) {
		x.v.inbox.progress.noteSlowCommand(now.Add(reportLasts))
	}
}

// InSlowCommand reports whether the worker is in a slow handler, for a command whose deadline has not passed.
func (v *Vnode) InSlowCommand() bool { return v.inbox.progress.inSlowCommand() }
