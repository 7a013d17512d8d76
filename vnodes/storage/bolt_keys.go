package storage

import (
	"bytes"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/vnodes"
)

// keySegment is the length from which a key is split, because bbolt limits keys to 32 KiB. The
// first keySegment bytes name a nested bucket, in which the key is a zero byte followed by the
// rest, split again if necessary. This preserves key order.
const keySegment = 16 << 10

// fullKey returns the key of the record stored under k in the nested bucket for prefix.
func fullKey(prefix, k []byte) []byte {
	if len(prefix) == 0 {
		return k
	}
	return slices.Concat(prefix, k[min(1, len(k)):])
}

// putKey stores value under key. value must not change until the commit.
func putKey(b *bbolt.Bucket, key, value []byte) error {
	for len(key) >= keySegment {
		nested, err := b.CreateBucketIfNotExists(key[:keySegment])
		if err != nil {
			return err
		}
		b, key = nested, append([]byte{0}, key[keySegment:]...)
	}
	return b.Put(key, value)
}

// findKey looks key up through a cursor of a write transaction, whose changes are not in the
// file's pages yet. The record shares the transaction's memory.
func findKey(c *bbolt.Cursor, key []byte) (vnodes.Record, bool, error) {
	stored := key
	for {
		segment := stored[:min(len(stored), keySegment)]
		k, v := c.Seek(segment)
		if !bytes.Equal(k, segment) {
			return vnodes.Record{}, false, nil
		}
		if v != nil || len(segment) < keySegment {
			r, err := parseRecord(key, v) // fails for a bucket, whose value is nil
			return r, err == nil, err
		}
		c, stored = c.Bucket().Bucket(segment).Cursor(), append([]byte{0}, stored[keySegment:]...)
	}
}
