package typed

import "github.com/ringcore/ringcore"

// callMemo is what this package remembers during one call, in its Memo.Value.
type callMemo struct {
	trail *trail // nil until the call has read a value that may have unknown fields
	state any    // a pointer to the key's state, while an Update runs
	from  []byte // the first key of the page that a coverage query is asked for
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

func openState(tx *ringcore.Tx) any {
	if memo, ok := tx.Memo().Value.(*callMemo); ok {
		return memo.state
	}
	return nil
}
