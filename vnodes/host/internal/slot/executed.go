package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Command is a command that has run, as Observer.Executed sees it. It is valid only during that call.
type Command struct{ x *running }

// Writes returns what the command has written so far.
func (c Command) Writes() []storage.Write { return c.x.tx.writes }

// Own reports whether the command has come from RunOwn.
func (c Command) Own() bool {
	_, own := c.x.r.Caller.(ownCommand)
	return own
}

// TakesMore reports whether the command needs a log entry anyway, and that may also carry work on deferred calls.
func (c Command) TakesMore() bool {
	if len(c.Writes()) == 0 || c.x.r.Call.Flags&wire.CallRestore != 0 || c.outlastsCommit() {
		return false
	}
	return storage.MaxEncodedSize(c.Writes()) <= maxBatchWrites && c.x.v.May(admission.Deferred)
}

// outlastsCommit reports whether the command's reply waits for more replicas than its commit does.
func (c Command) outlastsCommit() bool {
	voting := c.x.v.Gate().Voting
	return voting != nil && c.x.r.Call.Copies(voting.Voters()) > ring.Majority(voting.Voters())
}

// Calls returns the partition's deferred calls. What is written there is a part of the command.
func (c Command) Calls() calls.Store { return c.x.calls() }

// Intercept has the command's reply go to r, which must pass it on to caller. The code OK means that it is committed.
func (c Command) Intercept(r wire.Replier) (caller wire.Replier) {
	caller = c.x.r.Replier
	c.x.r.Replier = r
	return caller
}

// finish shows a command that has succeeded to the observers, which may fail it.
func (x *running) finish() error {
	for _, executed := range x.v.observers.executed {
		if err := executed(Command{x}); err != nil {
			x.v.MarkStale(x.tx.lossBy(err))
			return err
		}
	}
	x.tx.cacheCalls()
	x.countAtCommit()
	return nil
}
