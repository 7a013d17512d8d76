package restore

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/timers"
)

// Record stores a hidden record of a backup, under the key that hidden.Place has given it. records is as in maps.Map.
func Record(store calls.Store, records maps.Records, key, value []byte) error {
	if maps.Is(key) {
		return maps.Restore(store.Tx, records, key, value)
	}
	if !hidden.IsCall(key) {
		return nil
	}
	c, err := calls.Parse(key, value)
	switch {
	case c.IsMark():
		store.Tx.Put(key, value)
		return store.Tx.Err()
	case err != nil || c.Kind == calls.Chore:
		return err
	case c.Lane.IsOutbox():
		return messages.RestoreUnsent(store, &c)
	case messages.Waits(&c):
		return messages.RestoreWaiting(store, &c)
	}
	if present, _ := store.Tx.Get(key); calls.ClaimOf(present).Token != 0 { // the task is running, and its try goes on
		return nil
	}
	if c.Claim.Token != 0 { // it was running during the backup
		c.NoteInterruption()
	}
	if _, _, err := store.Take(key); err != nil { // a call that is still there must not be counted twice
		return err
	}
	if c.Kind == calls.Timer && c.Lane == hidden.Queue {
		if err := timers.Cancel(store, c.Owner, c.Name); err != nil {
			return err
		}
	}
	store.ReserveID(c.ID)
	return store.Put(&c)
}

// Delete removes a record of a key that goes back to a backup. The service is closed, none of its messages is under way,
// and all the key's maps and calls go, so only the partition's counts and catalog need care.
func Delete(store calls.Store, key []byte) error {
	if hidden.IsCall(key) {
		_, _, err := store.Take(key)
		return err
	}
	store.Tx.Delete(key)
	return store.Tx.Err()
}
