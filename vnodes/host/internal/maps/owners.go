package maps

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

const allMaps = hidden.Prefix + string(hidden.TagMap)

// Owners calls fn with the owners that have a record of any map, from m's on, until fn returns false. Buckets come
// in the order of their records, and the keys of each in ascending order. It seeks once for each owner.
func (m *Map) Owners(fn func(bucket string, key []byte) bool) error {
	bucket := m.Bucket
	from := m.Key
	for m.ownersIn(bucket, from, fn) {
		next, found := m.firstOwner([]byte(allMaps), behind(bucketPrefix(bucket)))
		if !found {
			break
		}
		bucket = next.Bucket
		from = nil
	}
	return m.Tx.Err()
}

// ownersIn is Owners in one bucket, and reports whether it has reached the end. Records are ordered by the length of
// their owner's key first, so it merges one run of keys for each length.
func (m *Map) ownersIn(bucket string, from []byte, fn func(bucket string, key []byte) bool) bool {
	var heads [][]byte // the next key of each run, in order
	advance := func(run, at []byte) {
		if o, found := m.firstOwner(run, at); found {
			i, _ := slices.BinarySearchFunc(heads, o.Key, bytes.Compare)
			heads = slices.Insert(heads, i, o.Key)
		}
	}
	prefix := bucketPrefix(bucket)
	o, found := m.firstOwner(prefix, prefix)
	for found {
		run := runPrefix(o)
		if len(from) > len(o.Key) {
			advance(run, behind(slices.Concat(run, from[:len(o.Key)])))
		} else {
			advance(run, slices.Concat(run, from))
		}
		o, found = m.firstOwner(prefix, behind(run))
	}
	for len(heads) > 0 && m.Tx.Err() == nil {
		key := heads[0]
		heads = heads[1:]
		run := runPrefix(hidden.Owner{Bucket: bucket, Key: key})
		advance(run, behind(slices.Concat(run, key)))
		if !fn(bucket, key) {
			return false
		}
	}
	return m.Tx.Err() == nil
}

// firstOwner returns the owner of the first record from the key at on, if that record begins with prefix.
func (m *Map) firstOwner(prefix, at []byte) (o hidden.Owner, found bool) {
	if !bytes.HasPrefix(at, prefix) { // at lies behind them all
		return o, false
	}
	m.Tx.Fail(m.Records.Scan(prefix, at, false, func(key []byte, _ vnodes.Record) bool {
		o, _, found = hidden.ParseOwner(bytes.Clone(key[len(allMaps):]))
		if !found {
			m.Tx.Fail(errDamaged)
		}
		return false
	}))
	return o, found
}

func bucketPrefix(bucket string) []byte { return wire.AppendString([]byte(allMaps), bucket) }

// runPrefix begins the records of all owners in o's bucket whose keys are as long as o's.
func runPrefix(o hidden.Owner) []byte {
	b := o.Append([]byte(allMaps))
	return b[:len(b)-len(o.Key)]
}

// behind returns the first key after all that begin with prefix, which begins with allMaps.
func behind(prefix []byte) []byte {
	b := bytes.Clone(prefix)
	for b[len(b)-1] == 0xff {
		b = b[:len(b)-1]
	}
	b[len(b)-1]++
	return b
}
