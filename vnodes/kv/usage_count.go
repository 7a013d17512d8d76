package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// usageQuery is the body of a codec.CoverUsage. It lists what is to be counted to the end. An empty one asks for all
// buckets and partitions, up to usageExact keys of each.
//
//	u8 op | u8 1 | each: u16 partition | uvarint len, bucket
//
// Up to release 8 a node sends only the op, and is not told of tags. It answers every query as an empty one.
type usageQuery []bucketPart

// bucketPart is the keys of a bucket in one partition.
type bucketPart struct {
	bucket    string
	partition ring.Partition
}

const usageHead = 2 // bytes before the list

func (q usageQuery) encode() []byte {
	b := []byte{byte(codec.CoverUsage), 1}
	for _, part := range q {
		b = wire.AppendString(binary.BigEndian.AppendUint16(b, uint16(part.partition)), part.bucket)
	}
	return b
}

// bucketsToRecount returns the buckets that an encoded usageQuery lists for p. all says that the query is empty.
func bucketsToRecount(query []byte, p ring.Partition) (buckets []string, all bool) {
	if len(query) <= usageHead {
		return nil, true
	}
	for list := query[usageHead:]; len(list) > 2; {
		bucket, rest, ok := wire.CutBytes(list[2:])
		if !ok {
			break
		}
		if ring.Partition(binary.BigEndian.Uint16(list)) == p && len(bucket) > 0 {
			buckets = append(buckets, string(bucket))
		}
		list = rest
	}
	slices.Sort(buckets)
	return buckets, false
}

// coverUsage answers a codec.CoverUsage. Its items are in the order of their keys.
func (v vnode) coverUsage(tx reader, query []byte, emit func(vnodes.Item) error) error {
	listed, all := bucketsToRecount(query, v.partition)
	for from := []byte{1}; ; { // after the empty bucket, which clients cannot use
		bucket, found, err := nextBucket(tx, from)
		if !found {
			return err
		}
		prefix := codec.RecordKey(bucket, nil)
		from = keyBehind(prefix)
		_, isListed := slices.BinarySearch(listed, bucket)
		if !all && !isListed {
			continue
		}
		u, err := measureBucket(tx, bucket, isListed || v.partition == usageSample)
		u.Tagged = u.Tagged && len(query) >= usageHead
		if tx.Capability(codec.ProgramCapability) < 2 {
			u.Expiring = 0
		}
		if err == nil && u.Keys > 0 {
			err = emit(vnodes.Item{Key: prefix, Value: codec.AppendUsage(nil, u)})
		}
		if err != nil {
			return err
		}
	}
}

// nextBucket returns the bucket of the first record at or after from.
func nextBucket(tx reader, from []byte) (bucket string, found bool, err error) {
	tx.Ascend(from, func(record []byte, _ vnodes.Record) bool {
		var name []byte
		name, _, err = codec.SplitRecordKey(record)
		bucket = string(name)
		found = err == nil
		return false
	})
	return bucket, found, cmp.Or(err, tx.Err())
}

// keyBehind returns the first record key behind all that begin with a bucket's prefix.
func keyBehind(prefix []byte) []byte {
	key := bytes.Clone(prefix)
	for key[len(key)-1] == 0xff { // ends at the bucket's length, at the latest
		key = key[:len(key)-1]
	}
	key[len(key)-1]++
	return key
}

// measureBucket counts up to usageExact keys of a bucket, or with whole all of them.
func measureBucket(tx reader, bucket string, whole bool) (u codec.Usage, err error) {
	now := unixMS(tx.Now())
	prefix := codec.RecordKey(bucket, nil)
	hasTag := func(key []byte) bool { return len(ring.HashTag(bucket, key)) < len(key) }
	tx.Ascend(prefix, func(record []byte, r vnodes.Record) bool {
		key, inBucket := bytes.CutPrefix(record, prefix)
		if !inBucket {
			return false
		}
		u.Tagged = u.Tagged || hasTag(key)
		u.Partial = u.Keys == usageExact && !whole
		if u.Partial {
			return false
		}
		err = countRecord(&u, key, stored(&r), now)
		return err == nil
	})
	if u.Partial && !u.Tagged { // many keys begin with their tag, and so come after all letters and digits
		tx.Ascend(codec.RecordKey(bucket, []byte("{")), func(record []byte, _ vnodes.Record) bool {
			key, inBucket := bytes.CutPrefix(record, prefix)
			u.Tagged = inBucket && hasTag(key)
			return false
		})
	}
	return u, cmp.Or(err, tx.Err())
}

func countRecord(u *codec.Usage, key []byte, s codec.Stored, nowMS uint64) error {
	listed, deleted, err := codec.ListStored(codec.CoverValues, &s, nowMS)
	if deleted || err != nil {
		return err
	}
	values, err := codec.ListedValues(listed)
	u.Keys++
	if s.Expires() != 0 {
		u.Expiring++
	}
	u.Bytes += int64(len(key))
	for _, e := range values {
		u.Bytes += int64(len(e.Value))
	}
	return err
}
