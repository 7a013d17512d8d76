package kv

import (
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Place implements vnodes.Placer.
func (v vnode) Place(record []byte) (bucket string, key []byte) {
	if bucket := codec.FeedBucket(record); bucket != "" {
		return bucket, record // converted with its bucket, and never restored
	}
	b, key, err := codec.SplitRecordKey(record)
	if err != nil {
		return "", record // malformed: it belongs to no bucket
	}
	return string(b), key
}

// Restored implements vnodes.Restorer. A last-write-wins value takes the new stamp. In a bucket
// with siblings it keeps its own, so that a context from before the backup still covers it.
func (v vnode) Restored(record []byte, r vnodes.Record) []byte {
	bucket, _ := v.Place(record)
	s := stored(&r)
	if s.IsObject() || !v.siblings(bucket) {
		return r.Value
	}
	o, err := s.Object()
	if err != nil {
		return r.Value
	}
	return codec.AppendObject(nil, &o)
}
