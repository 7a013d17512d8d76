package typed

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Update turns fn, a function that changes a key's state, into the handler of a command. The handler loads the state,
// calls fn, and stores the changed state. It does not store the state if fn returns an error, changes nothing, or
// deletes or purges the key.
//
// For a key without stored state, fn receives the zero S, and [IsNew] is true. If fn leaves that value zero,
// nothing is stored.
//
// The state is stored as the record under tx.Key(). fn should change it only through the pointer that it receives. If
// fn writes a different value to that record directly, with tx.Put or [Records], the outcome is as follows:
//
//   - If fn leaves *state unchanged, the value that it wrote directly is kept.
//   - If fn also changes *state, the command fails, because one of the two writes would be lost.
//   - If fn also changes *state, but has read the record back after writing it, Ringcore assumes that fn copied the
//     record into *state. It stores *state, and the cluster's status shows a warning.
//
// A handler may call the result of Update as an ordinary function. If the calling handler was also made with Update,
// the two share one state value in memory and see each other's changes, so they must use the same type S.
//
// The command fails if the state would not survive encoding and decoding. There is one exception: if a struct has both
// exported and unexported fields, the command succeeds, the unexported fields are not stored, and the cluster's status
// shows a warning. See docs/services/rules.md#values.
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

// Read turns fn, a function that reads a key's state, into the handler of a query. If the key has no stored state, the
// query fails with ringcore.ErrNotFound, and fn is not called.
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
