package typed

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Map declares a stored collection of entries, sorted by their entry keys. Each key of the service has its own separate
// instance of the map, and a handler works on the instance of the key that was called, tx.Key().
//
//	var bids = typed.Map[Bid]{Name: "bids"}
//
//	for id, bid := range bids.Descend(tx, "", "") { … }
//
// Entry keys are ordered as strings, so give numbers a fixed width: fmt.Sprintf("%020d", n). Ranges are half-open,
// [from, to), and an empty to means no upper bound. See [ringcore.Map] for the guarantees.
//
// A stored entry may have fields that the type V lacks, for example because a newer release wrote it. Those fields are
// preserved when you read the entry and put it back under the same entry key, as in [Records].
//
// Any error from a Map also fails the Tx, so the call fails and writes nothing even if you ignore the error.
type Map[V any] struct {
	Name  string // unique among the service's maps; keep it stable across releases
	Codec Codec  // if nil, V's own codec if V implements Stored, and otherwise JSON

	bucket, owner string // set by Of
}

// Of returns the instance of the map that belongs to the given key, which must be in this partition. Use it where the
// Tx has no key of its own, as in the Lead hook of a ringcore.Leader. A command or a query that uses Of fails.
func (m Map[V]) Of(bucket, key string) Map[V] {
	m.bucket = bucket
	m.owner = key
	return m
}

// untypedMap has the methods of a Map that need no type parameter, like untypedCommand.
type untypedMap Map[struct{}]

func (m untypedMap) in(tx *ringcore.Tx) ringcore.Map {
	if m.owner != "" {
		return tx.Map(m.Name).Of(m.bucket, []byte(m.owner))
	}
	return tx.Map(m.Name)
}

func (m untypedMap) at(key string) location { return location{inMap: true, mapName: m.Name, key: key} }

// Get returns the value under key; false if there is none.
func (m Map[V]) Get(tx *ringcore.Tx, key string) (v V, ok bool, err error) {
	b, ok := untypedMap(m).get(tx, key)
	if ok {
		v, ok = m.decode(tx, key, b)
	}
	return v, ok, tx.Err()
}

func (m untypedMap) get(tx *ringcore.Tx, key string) ([]byte, bool) { return m.in(tx).Get([]byte(key)) }

// Put stores v under key, without an expiry.
func (m Map[V]) Put(tx *ringcore.Tx, key string, v V) error {
	return m.PutUntil(tx, key, v, time.Time{})
}

// PutUntil is like Put, but the entry expires at the given time, such as tx.Now().Add(time.Hour). With the zero time,
// it never expires.
func (m Map[V]) PutUntil(tx *ringcore.Tx, key string, v V, expires time.Time) error {
	return untypedMap(m).put(tx, storingOf[V](m.Codec), key, v, expires)
}

func (m untypedMap) put(tx *ringcore.Tx, values storing, key string, v any, expires time.Time) error {
	b, err := values.encode(tx, m.at(key), v)
	if errors.Is(err, errWouldLose) {
		tx.Fail(err)
	} else if err != nil {
		tx.Fail(ringcore.Errorf(wire.ServiceError, "encode the value under %q in the map %q: %v", key, m.Name, err))
	}
	m.in(tx).PutUntil([]byte(key), b, expires)
	return tx.Err()
}

// Delete deletes the value under key, if there is one.
func (m Map[V]) Delete(tx *ringcore.Tx, key string) error {
	untypedMap(m).in(tx).Delete([]byte(key))
	return tx.Err()
}

// DeleteRange deletes all entries in [from, to), however many there are. Readers see them all disappear atomically.
func (m Map[V]) DeleteRange(tx *ringcore.Tx, from, to string) error {
	untypedMap(m).in(tx).DeleteRange([]byte(from), []byte(to))
	return tx.Err()
}

// Ascend returns the entries of a range, the lowest key first. If an entry cannot be read or decoded, the loop ends
// early, and tx.Err returns the error.
func (m Map[V]) Ascend(tx *ringcore.Tx, from, to string) iter.Seq2[string, V] {
	return m.decodeAll(tx, untypedMap(m).in(tx).Ascend([]byte(from), []byte(to)))
}

// Descend is like Ascend, but returns the highest key first.
func (m Map[V]) Descend(tx *ringcore.Tx, from, to string) iter.Seq2[string, V] {
	return m.decodeAll(tx, untypedMap(m).in(tx).Descend([]byte(from), []byte(to)))
}

func (m Map[V]) decodeAll(tx *ringcore.Tx, entries iter.Seq2[[]byte, []byte]) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for k, b := range entries {
			key := string(k)
			if v, ok := m.decode(tx, key, b); !ok || !yield(key, v) {
				return
			}
		}
	}
}

func (m Map[V]) decode(tx *ringcore.Tx, key string, b []byte) (v V, ok bool) {
	ok = untypedMap(m).decode(tx, storingOf[V](m.Codec), key, b, &v)
	return v, ok
}

func (m untypedMap) decode(tx *ringcore.Tx, values storing, key string, b []byte, into any) bool {
	suspect, err := values.shape.Unmarshal(values.codec, b, into)
	if err == nil && values.isOld(b) {
		values.noteUpgraded(tx, m.at(key), b)
	}
	if suspect {
		values.noteRead(tx, m.at(key), b)
	}
	if errors.Is(err, jsoncodec.ErrNewer) {
		tx.Fail(err)
	} else if err != nil {
		v := reflect.ValueOf(into).Elem().Interface()
		m.at(key).warn(tx, jsoncodec.UndecodableKind, "", fmt.Sprintf("a stored %T: %v%s", v, err, jsoncodec.UndecodableAdvice))
		tx.Fail(ringcore.Errorf(wire.ServiceError, "the value under %q in the map %q is no %T: %v", key, m.Name, v, err))
	}
	return err == nil
}
