package kv

import (
	"time"

	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// forcedEra returns the era of the partition's last forced change; see package feedera.
func (v vnode) forcedEra() ring.Gen {
	if r := v.ring(); int(v.partition) < r.Q() {
		return r.Assignments[v.partition].Forced
	}
	return 0
}

// eraOfChanges returns the era that a feed must have reached before it records a change. A resized ring has forgotten its
// forced changes, so for a feed from before that, the resize counts as one.
func (v vnode) eraOfChanges(tx reader, h *codec.FeedHead) ring.Gen {
	r := v.ring()
	if len(r.Policy.Resizes) == 0 || int(v.partition) >= r.Q() {
		return v.forcedEra()
	}
	resized := r.Policy.Resizes[len(r.Policy.Resizes)-1].Time
	began := int64(h.ID >> 16)
	isRecent := tx.Now().Sub(time.UnixMilli(resized)) < feedRetention // began is a time of stamps, which may have a lead
	if began <= resized || isRecent {
		return r.Assignments[v.partition].Rebuilt
	}
	return v.forcedEra()
}

// continueFeed returns the writer of an existing feed, which it first moves to an era.
func continueFeed(tx records, head codec.FeedHead, era ring.Gen) (*feedWriter, error) {
	f := &feedWriter{head, tx}
	if uint64(era) <= feedera.Of(f.Next) || tx.Capability(feedera.Capability) == 0 {
		return f, nil
	}
	now := tx.Now()
	jump := feedera.Jump{To: feedera.First(uint64(era)), Time: uint64(now.UnixMicro())}
	tx.Put(codec.FeedEntryKey(tx.Bucket(), f.Next), jump.Append(entryEnvelope(now)))
	f.Next = jump.To
	return f, f.save()
}

// loadFeedJump returns the number with which the feed goes on after seq; false if it does not jump there.
func loadFeedJump(tx reader, seq uint64) (to uint64, ok bool) {
	encoded, err := getPrivate(tx, codec.FeedEntryKey(tx.Bucket(), seq))
	jump, ok := feedera.ParseJump(encoded)
	return jump.To, err == nil && ok && retained(tx, jump.Time)
}
