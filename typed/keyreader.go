package typed

import (
	"iter"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/roster"
)

// keyReader is the arguments of a Cover or an Aggregate that scans the keys with maps, and not the records. Package
// workflow lists its runs in this way, and passes nil to By.
type keyReader[T any] interface {
	// ReadKey returns false to skip the key. tx has no key of its own.
	ReadKey(tx *ringcore.Tx, key []byte) (T, bool, error)
	// SelectKeys spares the scan, unless it reports false. It returns the only keys that are worth reading, in any order.
	// For an Aggregate, it also returns the result of all others.
	SelectKeys(tx *ringcore.Tx) (keys []string, others T, known bool)
	// ScanKeys is that scan. It visits the keys that are worth reading, in order from a key on, and now and then another to
	// show its progress. It leaves its error in tx.
	ScanKeys(tx *ringcore.Tx, from []byte, visit func(key []byte, worthReading bool) bool)
}

func readsKeys[A, T any]() bool {
	_, reads := any(*new(A)).(keyReader[T])
	return reads
}

func readKey[A, T any](tx *ringcore.Tx, args A, key []byte) (T, bool, error) {
	return any(args).(keyReader[T]).ReadKey(tx, key)
}

// selectKeys is SelectKeys for any arguments. It returns the keys from a key on, in order.
func selectKeys[A, T any](tx *ringcore.Tx, args A, from []byte) (keys []string, others T, known bool) {
	if reader, ok := any(args).(keyReader[T]); ok {
		keys, others, known = reader.SelectKeys(tx)
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return key < string(from) })
	slices.Sort(keys)
	return keys, others, known
}

// RunParser tells a node how to index the runs of workflows. It returns nil for a service without any.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) RunParser() roster.Parser {
	for i := range m {
		if m[i].runs != nil {
			return m[i].runs.RunParser()
		}
	}
	return nil
}

// scanKeys is ScanKeys for any arguments. Others than a keyReader read each key of a bucket that has maps.
func scanKeys[A, T any](tx *ringcore.Tx, args A, scanned string, from []byte) iter.Seq2[[]byte, bool] {
	return func(yield func(key []byte, worthReading bool) bool) {
		if reader, ok := any(args).(keyReader[T]); ok {
			reader.ScanKeys(tx, from, yield)
			return
		}
		for bucket, key := range tx.MapOwners(scanned, from) {
			if bucket != scanned || !yield(key, true) {
				return
			}
		}
	}
}
