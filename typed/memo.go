package typed

import (
	"bytes"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/stream"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// callMemo is what this package remembers during one call, in its Memo.Value.
type callMemo struct {
	trail *trail    // nil until the call has read a value that may have unknown fields
	open  anyOpened // the key's state, while an Update runs
	from  []byte    // the first key of the page that a coverage query is asked for

	sources *stream.Sources // while the handler of a stream runs

	upgraded bool // the call has read a value of an older version
}

// memoOf returns the memo of the call, which its first use allocates.
func memoOf(tx *ringcore.Tx) *callMemo {
	memo, ok := tx.Memo().Value.(*callMemo)
	if !ok {
		memo = new(callMemo)
		tx.Memo().Value = memo
	}
	return memo
}

func trailOf(tx *ringcore.Tx) *trail {
	if memo, ok := tx.Memo().Value.(*callMemo); ok {
		return memo.trail
	}
	return nil
}

// anyOpened is an *opened of any type of state.
type anyOpened interface {
	pointer() (state any, isCurrent bool)
	recordRead()
	recordWritten(value []byte, deleted bool)
}

// RecordWritten is called by the Tx when the handler has put, deleted or purged the record of its key.
func (m *callMemo) RecordWritten(value []byte, deleted bool) {
	if m.open != nil {
		m.open.recordWritten(value, deleted)
	}
}

// MapScanned is called by the Tx when the handler begins an ascending scan.
func (m *callMemo) MapScanned(scanned txstate.Map, from []byte) {
	if m.sources != nil {
		m.sources.Scanned(scanned, from)
	}
}

// noteGet tells the Update that runs, if any, when the handler reads the record of its key.
func noteGet(tx *ringcore.Tx, key []byte) {
	if memo, ok := tx.Memo().Value.(*callMemo); ok && memo.open != nil && bytes.Equal(key, tx.Key()) {
		memo.open.recordRead()
	}
}

// openState returns a pointer to the state of the Update that runs; nil if none does, or the record is newer.
func openState(tx *ringcore.Tx) any {
	memo, ok := tx.Memo().Value.(*callMemo)
	if !ok || memo.open == nil {
		return nil
	}
	if state, isCurrent := memo.open.pointer(); isCurrent {
		return state
	}
	return nil
}
