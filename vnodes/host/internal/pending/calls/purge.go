package calls

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Lanes are in the order of time, and a purge needs the calls of one key. It finds pending timers by their names. The
// others are in the catalog, which has an empty record for each under its owner.
//
// A partition has no catalog before its first Purge or TakeMoved, which reads the lanes and makes one. Until then it pays
// nothing. The same happens after a recount, and after an older version has led, which drops state.catalog.
const (
	catalogUnused   = iota
	catalogPartial  // calls that are stored from now on are in it
	catalogComplete // all are
)

// catalogBytes bounds the keys that one purge adds to the catalog.
const catalogBytes = 512 << 10

// inCatalog reports whether c belongs in the catalog. A message that is still on its way does not, and no purge takes it.
func (c *Call) inCatalog() bool {
	_, _, _, unsent := c.Unsent()
	onItsWay := unsent || c.Lane.IsOutbox() || c.Lane == hidden.Queue && len(c.From) > 0
	pendingTimer := c.Kind == Timer && c.Lane == hidden.Queue
	return !onItsWay && !pendingTimer && c.Kind != Chore
}

func catalogOf(o hidden.Owner) []byte { return o.KeyPrefix(hidden.TagCatalog, addressSize) }

func (c *Call) catalogKey() []byte { return c.appendAddress(catalogOf(c.Owner)) }

// address is the key of c's record without Prefix and the owner.
//
//	u8 the lane's tag | time u64 | id u64 | rest: from
func (c *Call) address() []byte { return c.appendAddress(make([]byte, 0, addressSize)) }

// addressSize is the length of an address without a from.
const addressSize = 1 + 16

func (c *Call) appendAddress(b []byte) []byte {
	return append(hidden.AppendNumbers(append(b, c.Lane[len(hidden.Prefix):]...), c.Time, c.ID), c.From...)
}

// keyAt undoes address.
func keyAt(o hidden.Owner, address []byte) []byte {
	n := min(len(address), addressSize)
	return slices.Concat([]byte(hidden.Prefix), address[:n], o.Append(nil), address[n:])
}

var errPurged = wire.Errorf(wire.Refused, "the key was purged while the question waited for another try, and it has not run")

// Purge deletes an owner's timers, tasks, results, mark, and calls that have failed. It shows each of those calls to erased.
func (store Store) Purge(o hidden.Owner, erased func(*Call)) error {
	if err := store.fillCatalog(o); err != nil {
		return err
	}
	var keys, pointers [][]byte // of the calls, and of the records that lead to them
	catalog := catalogOf(o)
	catalogErr := store.eachUnder(catalog, func(key, _ []byte) {
		keys = append(keys, keyAt(o, key[len(catalog):]))
		pointers = append(pointers, bytes.Clone(key))
	})
	names := hidden.NameKey(o, "")
	namesErr := store.eachUnder(names, func(key, place []byte) {
		name := key[len(names):]
		if !hidden.Is(name) {
			keys = append(keys, o.Append(append([]byte(hidden.Queue), place...)))
		}
		if !bytes.HasPrefix(name, []byte(PairName)) {
			pointers = append(pointers, bytes.Clone(key))
		}
	})
	if err := cmp.Or(catalogErr, namesErr); err != nil {
		return err
	}
	for _, key := range keys {
		c, there, err := store.Take(key)
		if there && err == nil {
			erased(&c)
			err = store.Decline(&c, errPurged)
		}
		if err != nil {
			return err
		}
	}
	for _, key := range pointers { // an older version leaves some that lead nowhere
		store.Tx.Delete(key)
	}
	store.deleteNote(o, ownNoteID)
	return store.DeleteMark(o)
}

// TakeMoved is Take for a task that may have moved since it was read, as it does after each failed try.
func (store Store) TakeMoved(task *Call) (Call, bool, error) {
	if err := store.fillCatalog(task.Owner); err != nil {
		return Call{}, false, err
	}
	var keys [][]byte
	catalog := catalogOf(task.Owner)
	id := hidden.AppendNumbers(nil, task.ID)
	err := store.eachUnder(catalog, func(key, _ []byte) {
		if bytes.HasSuffix(key, id) {
			keys = append(keys, keyAt(task.Owner, key[len(catalog):]))
		}
	})
	if err != nil {
		return Call{}, false, err
	}
	for _, key := range keys {
		value, _ := store.Tx.Get(key)
		if c, err := Parse(key, value); err == nil && c.Kind == Task { // its result has the same ID
			return store.Take(key)
		}
	}
	return Call{}, false, store.Tx.Err()
}

// fillCatalog adds the calls that the catalog lacks: some of them, and always those of o.
func (store Store) fillCatalog(o hidden.Owner) error {
	if store.state().catalog == catalogComplete {
		return nil
	}
	var missing [][]byte
	size := 0
	reached := int64(catalogComplete)
	err := eachHere(store.Scan, func(c *Call) {
		switch {
		case !c.inCatalog():
			return
		case size >= catalogBytes && !c.belongsTo(o):
			reached = catalogPartial
		case !store.Has(string(c.catalogKey())):
			missing = append(missing, c.catalogKey())
			size += len(c.catalogKey())
		}
	})
	if err != nil {
		return err
	}
	for _, key := range missing {
		store.Tx.Put(key, nil)
	}
	store.change(func(s *state) { s.catalog = reached })
	return store.Tx.Err()
}

func (c *Call) belongsTo(o hidden.Owner) bool {
	return c.Bucket == o.Bucket && bytes.Equal(c.Key, o.Key)
}

// eachHere calls fn with all calls outside the outboxes.
func eachHere(scan Scan, fn func(*Call)) error {
	for _, l := range []hidden.Lane{hidden.Parked, hidden.Queue, hidden.Tasks} {
		err := Each(scan, l, 0, func(c Call) bool {
			fn(&c)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachUnder calls fn with the records whose keys begin with prefix.
func (store Store) eachUnder(prefix []byte, fn func(key, value []byte)) error {
	return store.host().ScanPrefix(prefix, prefix, func(key []byte, r vnodes.Record) bool {
		if !r.Deleted() {
			fn(key, r.Value)
		}
		return true
	})
}
