package operator

import (
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// ErrUnderWay refuses to park or drop a message that may have run. That ends when its target has answered.
var ErrUnderWay = wire.Errorf(wire.Conflict, string(fact.UnderWay))

// Run runs an operator's command.
func Run(store calls.Store, body []byte, otherwise tasks.Else) error {
	if len(body) == 0 {
		return errUnknownCommand
	}
	op, rest := body[0], body[1:]
	switch {
	case op == opRetry && hidden.Parked.Has(rest):
		return unpark(store, rest)
	case op == opDrop:
		return drop(store, rest, otherwise)
	case op == opPark:
		o, key, ok := hidden.ParseOwner(rest)
		if !ok || hidden.Parked.Has(key) {
			return wire.ErrBody
		}
		return park(store, o, key)
	case op == opNothing:
		return nil
	}
	return errUnknownCommand
}

var errUnknownCommand = wire.Errorf(wire.NotSupported, "this node does not know the command for deferred calls")

var errDropped = wire.Errorf(wire.Refused, "an operator has dropped the question, and it has not run")

var errTaskDropped = wire.Errorf(wire.Maybe, "an operator has dropped the task, which may have run")

// drop deletes the call under key. The key that waits for a question or a task is told.
func drop(store calls.Store, key []byte, otherwise tasks.Else) error {
	c, err := withdraw(store, key)
	if err != nil {
		return err
	}
	if c.Kind == calls.Task {
		return tasks.Decline(store, &c, errTaskDropped, otherwise)
	}
	return store.Decline(&c, errDropped)
}

// withdraw deletes the call under key, unless it is a message that may have run. A task may be running: its outcome
// finds no record then, and is ignored.
func withdraw(store calls.Store, key []byte) (calls.Call, error) {
	if hidden.LaneSize(key) == 0 {
		return calls.Call{}, wire.ErrBody
	}
	if err := checkUnsent(store, key); err != nil {
		return calls.Call{}, err
	}
	c, there, err := store.Take(key)
	switch {
	case err != nil || there:
		return c, err
	case hidden.Parked.Has(key):
		return c, wire.Errorf(wire.NotFound, "the call is no longer parked")
	}
	return c, wire.Errorf(wire.NotFound, "the call has run or failed since it was listed")
}

// checkUnsent fails if key is that of a message in an outbox that may have run, or is in a batch that still may.
func checkUnsent(store calls.Store, key []byte) error {
	l, id, waiting := hidden.Waiting(key)
	if !waiting || l == hidden.Queue || l == hidden.Tasks || !store.Has(string(key)) {
		return nil
	}
	if store.Tx.Capability(hidden.Capability) < 2 {
		return wire.Errorf(wire.NotSupported, "some members do not note which messages they have sent: upgrade them")
	}
	if messages.MayHaveRun(store, l, id) {
		return ErrUnderWay
	}
	return nil
}

// byOperator begins the error of a call that an operator has parked.
const byOperator = "parked by an operator"

// park parks the pending call under key. here is an owner in this partition.
func park(store calls.Store, here hidden.Owner, key []byte) error {
	c, err := withdraw(store, key)
	if err != nil {
		return err
	}
	c.KeepDue()
	if target, out := c.Lane.Target(); out {
		c.Body = calls.UnsentBody(target, c.Owner, c.Body)
		c.Owner = here
		c.From = nil
	}
	if c.Error == "" {
		c.Error = byOperator
	} else {
		c.Error = byOperator + "; before that: " + c.Error
	}
	c.Lane = hidden.Parked
	if !keepsItsTime(&c) {
		c.Time = hidden.Time(store.Tx.Now())
	}
	return store.Put(&c)
}

// keepsItsTime reports whether the parked call c is a timer that has never run. Its retry must not be early.
func keepsItsTime(c *calls.Call) bool { return c.Kind == calls.Timer && c.Error == byOperator }

func unpark(store calls.Store, key []byte) error {
	c, err := withdraw(store, key)
	if err != nil {
		return err
	}
	if target, to, cmd, ok := c.Unsent(); ok {
		store.Service = 0 // c.Owner is not the key that has sent it, and must not share that owner's signature
		store.Trace = c.Trace
		store.Chain = c.Chain
		again := store.NewMessage(c.Owner, target, to, cmd)
		again.FirstDue = uint64(c.Due())
		return store.Add(again)
	}
	if c.Kind == calls.Timer && store.Replaced(&c) { // under an older version, which leaves the parked one
		return wire.Errorf(wire.Conflict, "the timer %q has been set again since it was parked: drop the parked one", c.Name)
	}
	if now := hidden.Time(store.Tx.Now()); c.Time < now || !keepsItsTime(&c) {
		c.Time = now
	}
	if strings.HasPrefix(c.Error, byOperator) {
		c.Error = ""
	}
	tasks.Renew(store, &c)
	c.Lane = c.Home()
	c.Tries = 0
	return store.Put(&c)
}
