package calls

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A note of a failing task lies among the marks, where a count finds it. The task itself may wait behind millions of
// timers, or in the records of a batch. An older release takes the note for a mark that has expired.
//
//	an empty Mark | uvarint len, task | uvarint len, error | tries u64 | since u64 | until u64
const emptyMarkSize = 3 + 8

// ownNoteID is the ID of the note that a key writes itself. That of a task in the queue has the task's ID.
const ownNoteID = 2

// NoteFailing implements txstate.Tasks.
func (store Store) NoteFailing(o hidden.Owner, f *txstate.Failing) error {
	if f == nil {
		store.deleteNote(o, ownNoteID)
	} else {
		store.putNote(o, ownNoteID, f)
	}
	return store.Tx.Err()
}

// FailingTask implements txstate.Runs.
func (store Store) FailingTask(o hidden.Owner, name string) (*txstate.Failing, error) {
	key := store.NamedTaskKey(o, name)
	if key == nil || hidden.Parked.Has(key) {
		return nil, store.Tx.Err()
	}
	value, found := store.Tx.Get(key)
	if !found {
		return nil, store.Tx.Err()
	}
	c, err := Parse(key, value)
	if err != nil || !c.HasFailed() {
		return nil, err
	}
	return c.note(), nil
}

// IsOwnNote reports whether the note c is a key's own, and so stands for no task in the queue.
func (c *Call) IsOwnNote() bool { return c.ID == ownNoteID }

// hasNote reports whether c is a task in a long pause.
func (c *Call) hasNote() bool { return c.Kind == Task && c.Lane == hidden.Queue }

func (c *Call) note() *txstate.Failing {
	name, _, _ := header.Method(c.Body)
	return &txstate.Failing{
		FailedTries: txstate.FailedTries{Count: c.Tries, LastError: c.Error},
		Task:        string(name), Since: time.UnixMicro(int64(c.ID)), Until: time.UnixMicro(int64(c.Time)),
	}
}

func (store Store) putNote(o hidden.Owner, id uint64, f *txstate.Failing) {
	c := markOf(o)
	c.ID = id
	c.Body = wire.AppendString(make([]byte, emptyMarkSize), Shorten(f.Task))
	c.Body = wire.AppendString(c.Body, Shorten(f.LastError))
	c.Body = hidden.AppendNumbers(c.Body, uint64(f.Count), hidden.Time(f.Since), hidden.Time(f.Until))
	store.PutRecord(c.RecordKey(), c.Value())
}

func (store Store) deleteNote(o hidden.Owner, id uint64) {
	c := markOf(o)
	c.ID = id
	if key := c.RecordKey(); store.Has(string(key)) {
		store.DeleteRecord(key)
	}
}

// Failing returns the note that a mark's record holds; false if it holds a Mark.
func (c *Call) Failing() (f txstate.Failing, ok bool) {
	rest, isNote := bytes.CutPrefix(c.Body, make([]byte, emptyMarkSize))
	task, rest, ok1 := wire.CutBytes(rest)
	text, rest, ok2 := wire.CutBytes(rest)
	if !isNote || !ok1 || !ok2 || len(rest) < 3*8 {
		return f, false
	}
	number := func(i int) int64 { return int64(binary.BigEndian.Uint64(rest[8*i:])) }
	tries := txstate.FailedTries{Count: int(number(0)), LastError: string(text)}
	return txstate.Failing{FailedTries: tries, Task: string(task), Since: time.UnixMicro(number(1)), Until: time.UnixMicro(number(2))}, true
}

// HasFailed reports whether a try of c has failed. For a task, one that has asked for a later try counts too.
func (c *Call) HasFailed() bool {
	postponed := c.Kind == Task && c.Error != "" && c.Error != InterruptedText
	return c.Tries > 0 || postponed
}
