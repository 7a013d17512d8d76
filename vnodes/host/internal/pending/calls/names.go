package calls

import (
	"bytes"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A key has one timer of each name, pending or parked. A record under the name has that timer's time and ID, so that
// DeleteNamed finds it.
//
// A parked timer's name has parkedName before it, since older versions refuse to retry a timer whose plain name is
// set. They also park timers without such a record. state.named says that none of those exists; an older version
// drops that field whenever it writes the state.
const parkedName = hidden.Prefix + string(hidden.TagParked)

// PairName begins the name of a record of package messages, which lies among these.
const PairName = hidden.Prefix + string(hidden.TagInbox)

// namingBytes bounds the keys that one command writes in order to name the timers that an older version has parked.
const namingBytes = 256 << 10

// nameKey is the key of the record that names the timer c.
func (c *Call) nameKey() []byte {
	if c.Lane == hidden.Parked {
		return hidden.NameKey(c.Owner, parkedName+c.Name)
	}
	return hidden.NameKey(c.Owner, c.Name)
}

// place is the value of the record that names the timer c.
func (c *Call) place() []byte { return hidden.AppendNumbers(make([]byte, 0, 16), c.Time, c.ID) }

// isNamed reports whether the name of the timer c leads to it, and not to another.
func (store Store) isNamed(c *Call) bool {
	place, _ := store.Tx.Get(c.nameKey())
	return bytes.Equal(place, c.place())
}

// DeleteNamed deletes the owner's timer of that name, if there is one.
func (store Store) DeleteNamed(o hidden.Owner, name string) error {
	if err := store.takeNamed(hidden.Queue, o, hidden.NameKey(o, name)); err != nil {
		return err
	}
	s := store.state()
	if s.Parked == 0 {
		return store.Tx.Err()
	}
	if s.named == 0 {
		if err := store.nameParked(o, name); err != nil {
			return err
		}
	}
	return store.takeNamed(hidden.Parked, o, hidden.NameKey(o, parkedName+name))
}

// takeNamed deletes the timer in l that the record under key names.
func (store Store) takeNamed(l hidden.Lane, o hidden.Owner, key []byte) error {
	place, ok := store.Tx.Get(key)
	if !ok {
		return store.Tx.Err()
	}
	_, there, err := store.Take(o.Append(append([]byte(l), place...)))
	if err == nil && !there { // an older version has retried or dropped it
		store.Tx.Delete(key)
	}
	return err
}

// Replaced reports whether the name of the parked timer c belongs to a later one.
func (store Store) Replaced(c *Call) bool {
	if _, pending := store.Tx.Get(hidden.NameKey(c.Owner, c.Name)); pending {
		return true
	}
	place, _ := store.Tx.Get(c.nameKey())
	return bytes.Compare(place, c.place()) > 0 && store.Has(string(c.Owner.Append(append([]byte(hidden.Parked), place...))))
}

// nameParked names the parked timers that have no name yet: some of them, and always those of o with that name.
func (store Store) nameParked(o hidden.Owner, name string) error {
	var unnamed []Call
	size := 0
	all := true
	err := Each(store.Scan, hidden.Parked, 0, func(c Call) bool {
		if c.Kind != Timer {
			return true
		}
		wanted := c.Name == name && c.Bucket == o.Bucket && bytes.Equal(c.Key, o.Key)
		switch {
		case size >= namingBytes && !wanted:
			all = false
		case !store.isNamed(&c):
			c.Body = nil
			unnamed = append(unnamed, c)
			size += 2 * len(c.nameKey())
		}
		return true
	})
	for i := 0; i < len(unnamed) && err == nil; i++ {
		err = store.name(&unnamed[i])
	}
	if all && err == nil {
		store.change(func(s *state) { s.named = 1 })
	}
	return err
}

// name gives the parked timer c its name. Of two timers with one name, it deletes the earlier.
func (store Store) name(c *Call) error {
	if !store.Has(string(c.RecordKey())) { // a later timer of that name has replaced it
		return store.Tx.Err()
	}
	if store.Replaced(c) {
		_, _, err := store.Take(c.RecordKey())
		return err
	}
	if store.isNamed(c) {
		return nil
	}
	err := store.takeNamed(hidden.Parked, c.Owner, c.nameKey())
	store.Tx.Put(c.nameKey(), c.place())
	return err
}
