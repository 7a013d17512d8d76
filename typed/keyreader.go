package typed

import "github.com/ringcore/ringcore"

// keyReader is the arguments of a Cover or an Aggregate that scans the keys with maps, and not the records. Package
// workflow lists its runs in this way, and passes nil to By.
type keyReader[T any] interface {
	// ReadKey returns false to skip the key. tx has no key of its own.
	ReadKey(tx *ringcore.Tx, key []byte) (T, bool, error)
}

func readsKeys[A, T any]() bool {
	_, reads := any(*new(A)).(keyReader[T])
	return reads
}

func readKey[A, T any](tx *ringcore.Tx, args A, key []byte) (T, bool, error) {
	return any(args).(keyReader[T]).ReadKey(tx, key)
}

// ascendMapOwners is Tx.Ascend for the keys with maps in the bucket with the empty name. Their records are empty.
func ascendMapOwners(tx *ringcore.Tx, from []byte, each func(key []byte, r ringcore.Record) bool) {
	for bucket, key := range tx.MapOwners("", from) {
		if bucket != "" || !each(key, ringcore.Record{}) {
			return
		}
	}
}
