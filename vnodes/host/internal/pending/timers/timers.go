package timers

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Set sets the owner's timer of that name, in place of any that it has.
func Set(store calls.Store, o hidden.Owner, name string, when time.Time, cmd []byte) error {
	if err := Cancel(store, o, name); err != nil {
		return err
	}
	// No call is due in the past, so that a step need not look among the tombstones there.
	due := max(hidden.Time(when), hidden.Time(store.Tx.Now()))
	return store.Add(calls.Call{Lane: hidden.Queue, Time: due, Owner: o, Kind: calls.Timer, Name: name, Body: cmd})
}

// Cancel deletes the owner's timer of that name, pending or parked, if there is one.
func Cancel(store calls.Store, o hidden.Owner, name string) error { return store.DeleteNamed(o, name) }
