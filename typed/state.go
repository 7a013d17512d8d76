package typed

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Update makes the handler of a command from a function of the key's state. It loads the state, calls fn, and stores
// the state, unless fn has failed, changed nothing, or deleted or purged the key.
//
// For a key without stored state, fn receives the zero S, and [IsNew] is true. If fn leaves that value zero,
// nothing is stored.
//
// The state is the record under tx.Key(), which [Records] can also read and write. If fn puts another value there
// directly, that value is kept. If fn changes the state as well, the command fails, because one write would be
// lost. But if fn has read the record back after its put, the state is stored, with a warning.
//
// Another handler may call the handler that Update returns. If both are Updates, they work on the same S.
//
// The command fails if the state would not survive encoding and decoding. As an exception, an unexported field in a
// struct that also has exported ones is left out, with a warning. See docs/services/rules.md#values.
func Update[S, A, R any](fn func(tx *ringcore.Tx, state *S, args A) (R, error)) func(*ringcore.Tx, A) (R, error) {
	return withState(func(tx *ringcore.Tx, args A) (reply R, err error) {
		if tx == askingForState {
			return reply, stateIs[S]()
		}
		err = update(tx, func(state *S) error {
			reply, err = fn(tx, state, args)
			return err
		})
		return reply, err
	})
}

// Read makes the handler of a query from a function of the key's state. For a key without state it fails with
// ringcore.ErrNotFound.
func Read[S, A, R any](fn func(tx *ringcore.Tx, state S, args A) (R, error)) func(*ringcore.Tx, A) (R, error) {
	return withState(func(tx *ringcore.Tx, args A) (reply R, err error) {
		if tx == askingForState {
			return reply, stateIs[S]()
		}
		if open, ok := openState(tx).(*S); ok {
			return fn(tx, *open, args)
		}
		state, found, err := Records[S]{}.Get(tx, tx.Key())
		if err != nil {
			return reply, err
		}
		if !found {
			return reply, ringcore.Errorf(wire.NotFound, "service %s has no key %.200q", tx.Service(), tx.Key())
		}
		return fn(tx, state, args)
	})
}

// IsNew reports whether the key has no stored state.
func IsNew(tx *ringcore.Tx) bool {
	_, found := tx.Get(tx.Key())
	return !found
}
