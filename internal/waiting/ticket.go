package waiting

import "time"

// ID is the hash of a name. Two names with one ID are only queued as if they were one, so 32 bits are enough.
type ID uint32

// Class is the kind of work that a request is.
type Class uint8

// The classes.
const (
	Upkeep   Class = iota // not a command or a query, but an effect or a message of a log; the ticket's other fields are zero
	Call                  // a caller's command or query
	Ending                // a command that ends a transaction
	Deferred              // a command for timers, messages or tasks, which the toolkit sends again if it fails
	Bulk                  // a command of an import or a restore, which yields to callers
)

// Ticket is all that a queue knows of a request. It does not change once a request has it.
type Ticket struct {
	Service ID
	Caller  ID // the end user, or else the connection
	Method  ID // within the service; all calls of a vnode that is written by hand have the same
	Key     ID // within the service and the bucket

	Class   Class
	EndUser bool // Caller is one person. A connection may stand for any number
	Retry   bool // it is a command of which an earlier try may have run

	Deadline time.Time     // zero if it has none
	Allowed  time.Duration // from its arrival until Deadline
	reserve  time.Duration // the part of that for the commit
}

// CommitTime is what a request keeps of its time for the commit that follows its handler, unless nodes are far apart. A
// sync and a round trip within a region take a few milliseconds, so this is ten times the usual. It is a fixed time and
// not a share of the deadline, since a longer deadline makes no commit slower: a burst may use all the rest.
const CommitTime = 50 * time.Millisecond

// SetDeadline notes the deadline of a request that has arrived now. commit is CommitTime, or longer among distant nodes.
// That time is kept back for the commit, but never more than a tenth of what the request has left.
func (t *Ticket) SetDeadline(deadline, now time.Time, commit time.Duration) {
	if deadline.IsZero() {
		return
	}
	t.Deadline = deadline
	t.Allowed = max(deadline.Sub(now), 0)
	t.reserve = min(t.Allowed/10, commit)
}

// MustRun reports whether a refusal would do harm. Refusing a retry leaves its caller unsure whether the first try has
// run, and refusing the end of a transaction leaves keys locked.
func (t *Ticket) MustRun() bool { return t.Retry || t.Class == Ending }

// BeginsWork reports whether the request is new work, and not a part of work that was accepted earlier.
func (t *Ticket) BeginsWork() bool { return !t.MustRun() && t.Class != Deferred }

// QueuesFairly reports whether a caller waits for the request, so that it is queued by its key and caller.
func (t *Ticket) QueuesFairly() bool { return t.Class == Call || t.Class == Ending }

// BeginBy returns the latest time at which the request may leave a queue, if its work then takes need. The request must
// have a deadline.
func (t *Ticket) BeginBy(need time.Duration) time.Time { return t.Deadline.Add(-t.reserve - need) }

// InTime reports whether the request can still end in time, if it leaves a queue at the time at and then takes need.
func (t *Ticket) InTime(at time.Time, need time.Duration) bool {
	return t.Deadline.IsZero() || !at.After(t.BeginBy(need))
}

// Guess returns the need to pass to BeginBy for a queue that has no estimate of its own: half of the time that the request
// had left when it joined the queue.
func (t *Ticket) Guess(joined time.Time) time.Duration { return max(t.BeginBy(0).Sub(joined)/2, 0) }

// overdueAfter is how many reserves after its deadline a request is overdue. A request passes up to two nodes, and each
// moves the deadline forward by up to two reserves, for the way back. Until that time has passed, a reply may still reach
// the caller.
const overdueAfter = 4

// Overdue returns the time after which no reply can reach the caller. The request must have a deadline.
func (t *Ticket) Overdue() time.Time { return t.Deadline.Add(overdueAfter * t.reserve) }
