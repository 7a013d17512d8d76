package calls

import (
	"bytes"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A task with a name has a record among the names of its owner's timers, with its address. A cancel frees the name for
// the next task. The record is then under the task's ID, where the outcome of a try that was running looks for it. A
// task that has expired has both records, since it may be parked, and must then still be cancelled by its name.
const (
	taskName     = hidden.Prefix + string(hidden.TagTask)
	canceledName = hidden.Prefix + "x"
)

// Envelope returns that of a task; the zero one for any other call.
func (c *Call) Envelope() header.Envelope {
	if c.Kind != Task {
		return header.Envelope{}
	}
	return header.EnvelopeOf(c.Body)
}

// taskNameKeys returns the keys of the records that name the task c, whose envelope is e. Each is nil if it has no such record.
func (c *Call) taskNameKeys(e header.Envelope) (byName, byID []byte) {
	if e.Named() && (e.Expired || !e.Canceled) {
		byName = taskNameKey(c.Owner, e.Name)
	}
	if e.Canceled {
		byID = c.canceledKey()
	}
	return byName, byID
}

func taskNameKey[T string | []byte](o hidden.Owner, name T) []byte {
	key := o.KeyPrefix(hidden.TagName, len(taskName)+len(name))
	return append(append(key, taskName...), name...)
}

func (c *Call) canceledKey() []byte {
	return hidden.AppendNumbers(hidden.NameKey(c.Owner, canceledName), c.ID)
}

// putTaskRecords writes the records that point to a task: its names and its expiry.
func (store Store) putTaskRecords(c *Call) {
	e, rest := header.CutEnvelope(c.Body)
	if header.MayBeMarked(rest) { // as with options
		store.setExpiry(c)
	}
	byName, byID := c.taskNameKeys(e)
	if byName != nil {
		store.PutRecord(byName, c.address())
	}
	if byID != nil {
		store.PutRecord(byID, c.address())
	}
}

func (store Store) deleteTaskRecords(c *Call) {
	e, rest := header.CutEnvelope(c.Body)
	if header.MayBeMarked(rest) {
		store.deleteExpiry(c)
	}
	byName, byID := c.taskNameKeys(e)
	for _, key := range [...][]byte{byName, byID} {
		if key != nil && bytes.Equal(store.Peek(key), c.address()) { // a restore may have brought another of that name
			store.DeleteRecord(key)
		}
	}
}

// TakeTask is Take for the owner's task of that name, wherever it waits.
func (store Store) TakeTask(o hidden.Owner, name string) (Call, bool, error) {
	return store.takeNamedTask(o, taskNameKey(o, name))
}

// NamedTaskKey returns the key of the record of the owner's task of that name; nil if there is none.
func (store Store) NamedTaskKey(o hidden.Owner, name string) []byte {
	address, named := store.Tx.Get(taskNameKey(o, name))
	if !named {
		return nil
	}
	return keyAt(o, address)
}

// CanceledKey returns the key of the record that a cancel has made of the task c; nil if there is none.
func (store Store) CanceledKey(c *Call) []byte {
	address, named := store.Tx.Get(c.canceledKey())
	if !named {
		return nil
	}
	return keyAt(c.Owner, address)
}

// TakeCanceled is Take for what a cancel has made of the task c.
func (store Store) TakeCanceled(c *Call) (Call, bool, error) {
	return store.takeNamedTask(c.Owner, c.canceledKey())
}

func (store Store) takeNamedTask(o hidden.Owner, nameKey []byte) (Call, bool, error) {
	address, named := store.Tx.Get(nameKey)
	if !named {
		return Call{}, false, store.Tx.Err()
	}
	key := keyAt(o, address)
	if store.Has(string(key)) {
		return store.Take(key)
	}
	// An older version has moved or dropped the task, and left its name.
	store.Tx.Delete(nameKey)
	err := eachHere(store.Scan, func(c *Call) {
		if byName, byID := c.taskNameKeys(c.Envelope()); bytes.Equal(byName, nameKey) || bytes.Equal(byID, nameKey) {
			key = c.RecordKey()
		}
	})
	if err != nil {
		return Call{}, false, err
	}
	return store.Take(key)
}
