package calls

import (
	"bytes"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A leader does not look at a task that waits for a worker, a concurrency limit or its next try, and would miss its deadline.
// So a task with a deadline has an expiry: a chore that is due at the deadline, and holds the address of the task's record. Put
// writes it with the task, and Take deletes it with the task. So it is updated whenever the record moves, a restore recreates
// it, and it is deleted when the task ends, is cancelled or is purged.
//
// An older release reads it as the chore of a map that does not exist, and deletes it when it is due. Its body is:
//
//	hidden.Prefix | uvarint len, expiryName | rest: the task's address
const expiryName = hidden.Prefix + "expiry"

var expiryPrefix = wire.AppendString([]byte(hidden.Prefix), expiryName)

// expiryBit is set in a task's ID to give the ID of its expiry. Without it, the two records would have the same key if the
// task's next try were due exactly at its deadline.
const expiryBit = 1 << 62

// Options returns the options that a task was given by With; the zero value if it has none.
func (c *Call) Options() taskcall.Options { return taskcall.ParseOptions(header.OptionsOf(c.Body)) }

// Deadline returns when the Within of a task ends; false if it has none.
func (c *Call) Deadline() (time.Time, bool) {
	if c.Kind != Task {
		return time.Time{}, false
	}
	stored := header.OptionsOf(c.Body)
	if stored == nil {
		return time.Time{}, false
	}
	deadline := taskcall.ParseOptions(stored).Deadline
	return deadline, !deadline.IsZero()
}

// expiry returns the expiry of c; nil unless c is a task with a deadline that may get another try.
func (c *Call) expiry() *Call {
	deadline, has := c.Deadline()
	if !has || c.Parked() || c.Envelope().Canceled {
		return nil
	}
	body := c.appendAddress(bytes.Clone(expiryPrefix))
	return &Call{Lane: hidden.Queue, Time: hidden.Time(deadline), ID: c.ID | expiryBit, Owner: c.Owner, Kind: Chore, Body: body}
}

func (store Store) setExpiry(task *Call) {
	if e := task.expiry(); e != nil {
		store.PutRecord(e.RecordKey(), e.Value())
	}
}

func (store Store) deleteExpiry(task *Call) {
	e := task.expiry()
	if e == nil {
		return
	}
	if key := e.RecordKey(); bytes.Equal(store.Peek(key), e.Value()) { // a restore may have brought another record of the task
		store.DeleteRecord(key)
	}
}

// ExpiringKey returns the record key of the task that c expires; false if c is not an expiry.
func (c *Call) ExpiringKey() ([]byte, bool) {
	if c.Kind != Chore {
		return nil, false
	}
	address, isExpiry := bytes.CutPrefix(c.Body, expiryPrefix)
	if !isExpiry {
		return nil, false
	}
	return keyAt(c.Owner, address), true
}
