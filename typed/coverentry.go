package typed

import (
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/roster"
)

// errBehind has a coverage query ask another replica.
var errBehind = ringcore.Errorf(ringcore.CodeUnavailable, "this replica has no leader to catch up with, and may lack acknowledged writes")

// CoverEntry implements a [Cover] (a scan of all keys) that reads from the map m instead of from the keys' states. Each
// key has its own instance of m. For each key whose map has an entry with the name entry, fn is called with the key and
// that entry's value. fn returns false to skip the key, and must depend only on its arguments.
//
// The scan covers the bucket with the empty name; for another bucket, pass m.Of(bucket, ""). A partition without a
// leader is reported as missing.
//
// Deprecated: Not for authors. It is exported for package workflow.
func CoverEntry[A, T, V any](c Cover[A, T], m Map[V], entry string, fn func(args A, key string, v V) (T, bool, error)) Method {
	return c.eachKey(m.bucket, func(tx *ringcore.Tx, args A, key []byte) (value T, wanted bool, _ error) {
		v, found, err := m.Of(m.bucket, string(key)).Get(tx, entry)
		if !found || err != nil {
			return value, false, err
		}
		return fn(args, string(key), v)
	})
}

// eachKey emits an item for every key of a bucket that has maps.
func (c Cover[A, T]) eachKey(scanned string, read func(tx *ringcore.Tx, args A, key []byte) (T, bool, error)) Method {
	item := func(tx *ringcore.Tx, args A, key []byte, worthReading bool) (ringcore.Item, error) {
		leftOut := ringcore.Item{Key: key, Deleted: true} // it shows that the scan makes progress
		if !worthReading {
			return leftOut, nil
		}
		value, wanted, err := read(tx, args, key)
		if !wanted || err != nil {
			return leftOut, err
		}
		b, err := storingOf[T](or(c.Codec)).reply(tx, value)
		return ringcore.Item{Key: key, Value: b}, err
	}
	method := c.each(nil)
	method.runs, _ = any(*new(A)).(roster.Declarer)
	method.cover = func(tx *ringcore.Tx, body []byte, emit func(ringcore.Item) error) error {
		args, err := arguments[A](c.Codec, body)
		if err != nil {
			return err
		}
		if !tx.Exact() { // entries show no stamps, so each replica's answer must be right on its own
			return errBehind
		}
		for key, worthReading := range c.keysToRead(tx, scanned, args) {
			it, err := item(tx, args, key, worthReading)
			if err != nil {
				return err
			}
			if err := emit(it); err != nil {
				return err
			}
		}
		return tx.Err()
	}
	return method
}

// keysToRead yields the keys that args select, or else those of a scan.
func (Cover[A, T]) keysToRead(tx *ringcore.Tx, scanned string, args A) iter.Seq2[[]byte, bool] {
	keys, _, known := selectKeys[A, T](tx, args, coverStart(tx))
	if !known {
		return scanKeys[A, T](tx, args, scanned, coverStart(tx))
	}
	return func(yield func(key []byte, worthReading bool) bool) {
		for _, key := range keys {
			if !yield([]byte(key), true) {
				return
			}
		}
	}
}
