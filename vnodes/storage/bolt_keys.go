package storage

import (
	"bytes"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/vnodes"
)

// keySegment is the length of the longest key that lies in a file as it is, +1;
// bbolt's own limit is 32 KiB. A longer key lies in a nested bucket named by its
// first keySegment bytes, as a zero byte and the rest, and if that is still
// too long, the same again. The order of the keys is kept.
const keySegment = 16 << 10

// fullKey returns the key of the record stored under k in the nested bucket for prefix.
func fullKey(prefix, k []byte) []byte {
	if len(prefix) == 0 {
		return k
	}
	return slices.Concat(prefix, k[min(1, len(k)):])
}

// putKey stores value, which must stay as it is until the commit, under key.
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

// findKey is the record under key in the bucket that c is a cursor of, as a write
// transaction has it, sharing its memory.
func findKey(c *bbolt.Cursor, key []byte) (vnodes.Record, bool, error) {
	stored := key
	for {
		segment := stored[:min(len(stored), keySegment)]
		k, v := c.Seek(segment)
		if !bytes.Equal(k, segment) {
			return vnodes.Record{}, false, nil
		}
		if v != nil || len(segment) < keySegment {
			r, err := parseRecord(key, v) // which refuses a bucket, without a value
			return r, err == nil, err
		}
		c, stored = c.Bucket().Bucket(segment).Cursor(), append([]byte{0}, stored[keySegment:]...)
	}
}
