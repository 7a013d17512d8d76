package kv

import (
	"time"

	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// feedEra returns the era that the partition's feeds must have reached before they record a change; see package feedera.
func (v vnode) feedEra(tx reader) uint64 {
	r := v.ring()
	if int(v.partition) >= r.Q() {
		return 0
	}
	list := &r.Assignments[v.partition]
	gen := list.Forced
	// A resized ring has forgotten the forced changes. A feed from before one ends within feedLifetime, unless it jumps.
	if resizes := r.Policy.Resizes; gen == 0 && len(resizes) > 0 {
		resized := time.UnixMilli(resizes[len(resizes)-1].Time)
		if tx.Now().Sub(resized) < feedLifetime {
			gen = list.Rebuilt
		}
	}
	if gen == 0 || tx.Capability(feedera.Capability) == 0 {
		return 0
	}
	return uint64(gen)
}

// continueFeed returns the writer of an existing feed, which it first moves to the present era.
func (v vnode) continueFeed(tx records, head codec.FeedHead) (*feedWriter, error) {
	f := &feedWriter{head, tx}
	era := v.feedEra(tx)
	if era <= feedera.Of(f.Next) {
		return f, nil
	}
	now := tx.Now()
	jump := feedera.Jump{To: feedera.First(era), Time: uint64(now.UnixMicro())}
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
