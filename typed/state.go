package typed

import (
	"bytes"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Update makes the handler of a command from a function of the key's state. It loads the state, calls fn, and stores
// the state, unless fn has failed, changed nothing, or deleted or purged the key.
//
// A key without state starts from the zero S, and [IsNew] is true. It stays without state while fn leaves that zero.
//
// The state is the record under tx.Key(), as [Records] read and write it. Another handler may call the result. If
// that is an Update too, both work on the same S.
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

// update loads the key's state, calls change, and stores the result.
func update[S any](tx *ringcore.Tx, change func(*S) error) error {
	if open := openState(tx); open != nil {
		return updateOpen(open, change)
	}
	var state S
	stored, existed := tx.Get(tx.Key())
	err := tx.Err()
	if existed {
		state, err = Records[S]{}.decode(tx, tx.Key(), stored)
	} else if err == nil {
		stored, err = storingOf[S](nil).marshal(state)
	}
	if err != nil {
		return err
	}

	purges := tx.Memo().Purges
	memo := memoOf(tx)
	memo.state = &state
	defer func() { memo.state = nil }()
	if err := change(&state); err != nil {
		return err
	}

	if tx.Memo().Purges != purges || existed && IsNew(tx) { // change has purged or deleted the key
		return tx.Err()
	}
	next, err := Records[S]{}.encode(tx, tx.Key(), state)
	if err != nil {
		return err
	}
	if !storingOf[S](nil).unchanged(next, stored) {
		tx.Put(tx.Key(), next)
	}
	return tx.Err()
}

// updateOpen is update inside another, which has loaded the state and will store it.
func updateOpen[S any](open any, change func(*S) error) error {
	state, ok := open.(*S)
	if !ok {
		return Permanent(ringcore.Errorf(wire.ServiceError, "an Update of a %T calls one of a %T, and a key has one state: give both the same type", open, state))
	}
	before, err := storingOf[S](nil).marshal(*state)
	if err != nil {
		return err
	}
	failure := change(state)
	if failure == nil {
		return nil
	}
	if after, err := storingOf[S](nil).marshal(*state); err == nil && bytes.Equal(before, after) {
		return failure // the outer handler's pointers into the state stay valid
	}
	restored, err := Records[S]{}.Parse(before) // the outer handler may go on
	if err != nil {
		return err
	}
	*state = restored
	return failure
}
