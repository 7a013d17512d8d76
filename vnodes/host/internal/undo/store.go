package undo

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// versionOverhead is about how many bytes a Version takes in a map, besides its key and value.
const versionOverhead = 160

// Keep saves the records that writes are about to replace, and wraps the done of their append. With
// mayBeCold, a record that is only on disk is not read unless a query asks for it. Only the writer of st may call it.
func (l *Log) Keep(st *slotstore.Store, writes []storage.Write, mayBeCold bool, done func(error)) func(error) {
	change := &Change{Replaced: make([]Version, len(writes))}
	for i := range writes {
		w, old := &writes[i], &change.Replaced[i]
		old.Key = string(w.Key)
		if mayBeCold {
			old.Load = loadLater(st, w.Key)
		}
		size := len(w.Record.Value) // a guess
		if old.Load == nil {
			old.Record, old.Found, old.Err = st.Latest(w.Key)
			size = len(old.Record.Value)
		}
		old.Size = versionOverhead + len(w.Key) + size
	}
	l.Begin(change)
	return func(err error) {
		l.End(change) // first: whoever learns of the writes may send a query
		done(err)
	}
}

// loadLater returns a function that reads the record which is under key now; nil if reading it is cheap.
func loadLater(st *slotstore.Store, key []byte) func() Version {
	var old Version
	read := st.PostponeLatest(key, func(r vnodes.Record, found bool, err error) {
		old = Version{Record: r, Found: found, Err: err}
	})
	if read == nil {
		return nil
	}
	return func() Version {
		read()
		return old
	}
}

// AsItWas turns what has just been read from the store into the record that key has in s.
func (s *Snapshot) AsItWas(key []byte, r vnodes.Record, found bool) (vnodes.Record, bool, error) {
	old, replaced := s.Replaced(key)
	if !replaced {
		return r, found, nil
	}
	old.Record.Value = bytes.Clone(old.Record.Value)
	return old.Record, old.Found, old.Err
}

// Scan runs a scan of the store, and passes its records to fn as they are in s.
func (s *Snapshot) Scan(records overlay.Scan, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	var failed error
	err := records(from, func(key []byte, r vnodes.Record) bool {
		var found bool
		r, found, failed = s.AsItWas(key, r, true)
		if !found {
			return failed == nil
		}
		return fn(key, r)
	})
	return cmp.Or(err, failed)
}
