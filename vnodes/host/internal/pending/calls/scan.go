package calls

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Scan is the type of storage.Store.Ascend.
type Scan = func(from []byte, fn func(key []byte, r vnodes.Record) bool) error

// Scan scans the hidden records as Tx.Get finds them. With one replica, Tx.Ascend would miss those that are not yet durable.
func (store Store) Scan(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	store.Tx.Fail(store.host().ScanPrefix([]byte(hidden.Prefix), from, fn))
	return store.Tx.Err()
}

// Host is what the host of a Store's Tx implements besides bridge.Host. Its scans show the command's own writes. fn must
// neither write nor change the bytes that it gets, and must copy those that it keeps.
type Host interface {
	// Peek is Tx.Record without a copy: the value must be neither changed nor kept.
	Peek(key []byte) (vnodes.Record, bool, error)
	// ScanPrefix scans the records with a prefix, from a key on that has it too.
	ScanPrefix(prefix, from []byte, fn func(key []byte, r vnodes.Record) bool) error
	// ScanLane is ScanPrefix for a leader's step or dispatch. It may use a LaneCache, which has no tombstones.
	ScanLane(l hidden.Lane, from []byte, fn func(key []byte, r vnodes.Record) bool) error
}

func (store Store) host() Host { return store.call().Host.(Host) }

// Peek is Tx.Get for a value that is neither changed nor kept; nil if there is none.
func (store Store) Peek(key []byte) []byte {
	c := store.call()
	if c.Err != nil {
		return nil
	}
	var r vnodes.Record
	r, _, c.Err = store.host().Peek(key)
	if c.Err != nil || r.Deleted() {
		return nil
	}
	return r.Value
}

// ScanLane is Host.ScanLane from the call with that time and ID on.
func (store Store) ScanLane(l hidden.Lane, t, id uint64, fn func(key []byte, r vnodes.Record) bool) error {
	return store.host().ScanLane(l, hidden.AppendNumbers(l.From(t), id), fn)
}

// Each calls fn with the calls of a lane from time t on, until fn returns false. The slices are copies.
func Each(scan Scan, l hidden.Lane, t uint64, fn func(Call) bool) (err error) {
	failed := scan(l.From(t), func(key []byte, r vnodes.Record) bool {
		if !l.Has(key) {
			return false
		}
		if r.Deleted() {
			return true
		}
		var c Call
		c, err = ParseCopy(key, r.Value)
		return err == nil && fn(c)
	})
	return cmp.Or(failed, err)
}

// First returns the time of the first call of a lane from time t on; 0 if there is none.
func First(scan Scan, l hidden.Lane, t uint64) (first uint64, err error) {
	err = Each(scan, l, t, func(c Call) bool {
		first = c.Time
		return false
	})
	return first, err
}

// Cursors says where to look for calls: no call of a lane is earlier than its time, and a lane without one is empty.
type Cursors map[hidden.Lane]uint64

// Lower makes t the time of a lane, unless that has an earlier one.
func (cs Cursors) Lower(l hidden.Lane, t uint64) {
	if have, ok := cs[l]; !ok || t < have {
		cs[l] = t
	}
}

// Lanes returns the lanes that have calls, each with the time of its first.
func Lanes(scan Scan) (Cursors, error) {
	lanes := make(Cursors)
	for from := []byte(hidden.Outboxes); from != nil; {
		start := from
		from = nil
		err := scan(start, func(key []byte, r vnodes.Record) bool {
			n := hidden.LaneSize(key)
			if n == 0 || r.Deleted() {
				return hidden.Is(key)
			}
			if l, t, ok := hidden.Waiting(key); ok {
				lanes[l] = t
			}
			from = append(bytes.Clone(key[:n]), 0xff) // after every time
			return false
		})
		if err != nil {
			return nil, err
		}
	}
	return lanes, nil
}
