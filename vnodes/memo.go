package vnodes

import "bytes"

// Memo is what one call remembers for a package that builds on Tx, as package typed does. A vnode needs none of it.
type Memo struct {
	Read     bool   // the call has read a record, or scanned some; entries of maps do not count
	Stateful bool   // the vnode has fields, which may hold what earlier calls have read
	Asked    bool   // the command is a question: its reply goes into an answer, and must be JSON
	AnyCodec bool   // the asker also reads a reply in the command's own codec
	Purges   uint32 // how often the command has called Purge
	Value    any    // belongs to that package; nil at first
	Cause    uint64 // tells a deferred call from the key's others, also after a restore has brought it back; else 0
	Due      int64  // when the message was sent or the timer was due, also in a retry, in microseconds since 1970; 0 in other calls
	Sender   uint64 // tells apart the keys that send messages; 0 once a message has failed, and in other calls
}

// Memo returns the memo of the call.
func (t *Tx) Memo() *Memo { return (*Memo)(&t.call().Memo) }

// recordWatcher is a Memo.Value that holds a copy of the record under the call's key, as package typed does in an Update.
type recordWatcher interface {
	RecordWritten(value []byte, deleted bool)
}

// tellMemo reports a write to the memo's value, if that watches the record.
func (t *Tx) tellMemo(key, value []byte, deleted bool) {
	c := t.call()
	if w, ok := c.Memo.Value.(recordWatcher); ok && c.Err == nil && bytes.Equal(key, c.Key) {
		w.RecordWritten(value, deleted)
	}
}
