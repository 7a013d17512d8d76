package vnodes

import (
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Map is a stored collection of values, ordered by key bytes, that belongs to the call's bucket and key. It is
// valid as long as its Tx, and any failure of a Map operation fails that Tx. Maps need an exact (strongly
// consistent) service.
//
// A command sees its own writes and those of all earlier commands, in ranges too. The entries are replicated, moved
// and backed up like other records, and need no [Placer]. [Tx.Ascend] does not show them.
//
// Ranges are half-open, [from, to), and an empty to means no upper bound. An entry's key is limited to 4 KiB, and
// may be empty.
type Map struct {
	tx     *Tx
	name   string
	bucket string
	owner  []byte
}

// Map returns the named map of the call's key. You do not need to create a map, and an empty map takes no space.
func (t *Tx) Map(name string) Map { return Map{t, name, t.Bucket(), t.Key()} }

// Of returns the map of the same name that belongs to a key of this partition. It is for calls that have no key of
// their own: [Leader.Lead] and coverage calls.
func (m Map) Of(bucket string, key []byte) Map {
	if len(m.tx.Key()) > 0 {
		m.tx.Fail(wire.Errorf(wire.Refused, "a command or query uses the map %q of another key, which may live elsewhere: call that key", m.name))
	}
	m.bucket = bucket
	m.owner = key
	return m
}

// MapOwners iterates over the buckets and keys of this partition that have, or recently had, an entry in any map,
// starting at the given bucket and key. Like [Map.Of], it is for calls without a key of their own. Keys are grouped
// by bucket, and ascend within each; the bucket with the empty name comes first.
func (t *Tx) MapOwners(bucket string, from []byte) iter.Seq2[string, []byte] {
	if len(from) == 0 {
		from = []byte{0} // the lowest key that can have a map
	}
	return func(yield func(bucket string, key []byte) bool) {
		t.Map("").Of(bucket, from).do(func(r bridge.Map) error {
			return r.Owners(func(bucket string, key []byte) bool { return yield(bucket, key) && t.Err() == nil })
		})
	}
}

// do runs fn unless the Tx has failed.
func (m Map) do(fn func(bridge.Map) error) {
	if c := m.tx.call(); c.Err == nil {
		records, err := c.Host.Map(m.bucket, m.owner, m.name)
		if err == nil {
			err = fn(records)
		}
		m.tx.Fail(err)
	}
}

// change is do for commands only.
func (m Map) change(fn func(bridge.Map) error) {
	if m.tx.writable() {
		m.do(fn)
	}
}

// Get returns the value under key; false if there is none.
func (m Map) Get(key []byte) (value []byte, ok bool) {
	m.do(func(r bridge.Map) (err error) {
		value, ok, err = r.Get(key)
		return err
	})
	return value, ok && m.tx.Err() == nil
}

// Put stores value under key, without an expiry. Both are copied.
func (m Map) Put(key, value []byte) { m.PutUntil(key, value, time.Time{}) }

// PutUntil is like Put, but the entry expires as soon as [Tx.Passed] is true for expires. The zero time means
// never.
func (m Map) PutUntil(key, value []byte, expires time.Time) {
	m.change(func(r bridge.Map) error { return r.Put(key, value, expires) })
}

// Replace gives the entry under key another value, and keeps its expiry time. Without such an entry it does nothing.
func (m Map) Replace(key, value []byte) {
	m.change(func(r bridge.Map) error { return r.Replace(key, value) })
}

// Delete deletes the entry under key, if there is one.
func (m Map) Delete(key []byte) { m.change(func(r bridge.Map) error { return r.Delete(key) }) }

// DeleteRange deletes a range of any size. Readers see that at once; the records of a large one are removed in the
// background.
func (m Map) DeleteRange(from, to []byte) {
	m.change(func(r bridge.Map) error { return r.DeleteRange(from, to) })
}

// Ascend returns the entries of a range, the lowest key first. The slices are valid for one iteration, and must not be
// changed. The loop may write to the map; if it changes entries that it has not reached yet, it may or may not see
// those changes.
func (m Map) Ascend(from, to []byte) iter.Seq2[[]byte, []byte] { return m.scan(from, to, false) }

// Descend is like Ascend, but returns the highest key first.
func (m Map) Descend(from, to []byte) iter.Seq2[[]byte, []byte] { return m.scan(from, to, true) }

// scanWatcher is a Memo.Value that learns of ascending scans, by which package typed finds the map behind a stream.
type scanWatcher interface {
	MapScanned(m txstate.Map, from []byte)
}

func (m Map) scan(from, to []byte, descending bool) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		m.do(func(r bridge.Map) error {
			if w, ok := m.tx.Memo().Value.(scanWatcher); ok && !descending {
				w.MapScanned(r, from)
			}
			return r.Scan(from, to, descending, func(key, value []byte) bool { return yield(key, value) && m.tx.Err() == nil })
		})
	}
}

// Fail fails the call with err, unless err is nil or the call has already failed. It is for code that cannot return
// an error, such as an iterator.
func (t *Tx) Fail(err error) {
	if c := t.call(); c.Err == nil {
		c.Err = err
	}
}
