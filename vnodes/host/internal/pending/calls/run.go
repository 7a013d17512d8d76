package calls

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Runner runs deferred commands, as parts of the command that is running.
type Runner interface {
	// Run runs a command of the service, and keeps its writes unless it fails. An error that is not the command's
	// fault, such as a full disk, is fatal: it does not count as a try.
	Run(c *Call) (failed, fatal error)
	// Full reports whether the remaining calls must be left to the next command.
	Full() bool
	// Yields reports whether a series of calls that has lasted for spent must end, so that other requests can run.
	Yields(spent time.Duration) bool
}

// Leader is the Runner of a command that a partition's leader gives itself.
type Leader interface {
	Runner
	// Term is the same for two commands only if no other replica has led between them.
	Term() uint64
	// Reply returns the reply of the command that has run last.
	Reply() []byte
	// Charge counts bytes against Full that the command has written outside Run.
	Charge(bytes int)
	// Writes returns what the command has written so far.
	Writes() []storage.Write
}

// PerStep is how many calls run in one step. Callers' requests run between two steps.
const PerStep = 128

// turnTime is how long calls are begun in one turn, so that slow ones are committed well before the deadline.
const turnTime = 50 * time.Millisecond

// Turn returns a function that reports whether a series of calls must end here. Its first call is never too late.
func Turn(r Runner) (over func() bool) {
	var began time.Time
	return func() bool {
		if began.IsZero() {
			began = time.Now()
			return r.Full() || r.Yields(0)
		}
		spent := time.Since(began)
		return r.Full() || spent > turnTime || r.Yields(spent)
	}
}

// Run runs a command that is in no lane, and has it tried again if it fails.
func (store Store) Run(r Runner, c *Call) error {
	if why := store.stillRunaway(c); why != nil {
		return store.Retry(c, why)
	}
	if store.Origin != nil { // the tasks that the command starts are named after c
		*store.Origin = originOf(c)
		defer func() { *store.Origin = Origin{} }()
	}
	failed, fatal := r.Run(c)
	if errors.Is(fatal, &wire.Error{Code: wire.DiskFull}) { // the calls behind it may make room
		c.KeepDue()
		c.Lane = hidden.Queue
		c.Time = hidden.Time(store.Tx.Now().Add(LackingPause))
		return store.Put(c)
	}
	if failed == nil || fatal != nil {
		return fatal
	}
	return store.Retry(c, failed)
}
