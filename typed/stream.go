package typed

import (
	"context"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/follow"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/stream"
)

// A reply of a stream ends with the entry that reaches one of these limits.
const (
	maxStreamEntries = 256
	maxStreamBytes   = 48 << 10
)

// Stream declares a subscription to the entries of a [Map], like tailing a log. Starting at a position of its choice, a
// subscriber gets each entry once, in the order of their keys, and then waits for more. Values travel as JSON.
//
// Use it for append-only maps. A subscriber does not see puts, changes or deletions at keys that it has already
// passed.
type Stream[V any] struct {
	Service string
	Name    string // unique among the service's queries; keep it stable across releases
	Bucket  string // as in Options
	Public  bool   // end users may subscribe too; see Query.Public
}

// Entry is a value with its key.
type Entry[V any] struct {
	Key   string
	Value V
}

// streamQuery is the query behind s, with entries of type T.
func streamQuery[T, V any](s Stream[V]) Query[stream.Position, []T] {
	return Query[stream.Position, []T]{Service: s.Service, Name: s.Name, Options: Options{Bucket: s.Bucket}, Public: s.Public}
}

// By sets the handler, which returns the entries whose keys are >= from. At the start of the stream, from is empty:
//
//	func onHistory(tx *ringcore.Tx, from string) (iter.Seq2[string, Message], error) {
//		return messages.Ascend(tx, from, ""), nil
//	}
//
// The handler is called again for each batch of entries, not just once per subscription. So it can check permissions
// each time, and return an error to a subscriber who has lost access. It may leave entries out. The entry keys that it
// returns must be ascending and not empty.
func (s Stream[V]) By(fn func(tx *ringcore.Tx, from string) (iter.Seq2[string, V], error)) Method {
	m := streamQuery[stream.Item](s).By(func(tx *ringcore.Tx, at stream.Position) ([]stream.Item, error) {
		after, err := stream.Key(at.After)
		if err != nil {
			return nil, err
		}
		sources := &stream.Sources{From: keyAfter(after)}
		memoOf(tx).sources = sources
		entries, err := fn(tx, sources.From)
		if err != nil {
			return nil, err
		}
		batch, last, err := s.batch(tx, entries, after)
		if err != nil || at.Seen == "" || tx.Capability(stream.Capability) == 0 {
			return batch, err
		}
		seen, err := sources.Check(after, at.Seen)
		switch {
		case err != nil:
		case len(batch) > 0:
			batch[len(batch)-1].Seen, err = sources.SeenAt(last)
		case seen != at.Seen:
			batch = append(batch, stream.Item{ID: at.After, Seen: seen})
		}
		return batch, err
	})
	m.state = stateOf(fn)
	m.endpoint = streamQuery[stream.Entry[V]](s).By(nil).endpoint // callers see entries of V
	return m
}

// keyAfter returns the lowest key above a position. The empty position lies before all keys.
func keyAfter(position string) string {
	if position == "" {
		return ""
	}
	return position + "\x00"
}

// batch encodes as many of the entries as fit into one reply.
func (s Stream[V]) batch(tx *ringcore.Tx, entries iter.Seq2[string, V], after string) (_ []stream.Item, last string, _ error) {
	batch := []stream.Item{}
	if entries == nil {
		return batch, after, nil
	}
	size := 0
	for key, v := range entries {
		if key <= after {
			return nil, "", ringcore.Errorf(wire.ServiceError, "the stream %q yields the key %.100q after %.100q, and keys must rise and not be empty: "+
				`return Ascend(tx, from, "") of its map`, s.Name, key, after)
		}
		value, err := storingOf[V](JSON{}).reply(tx, v)
		if err != nil {
			return nil, "", ringcore.Errorf(wire.ServiceError, "encode the entry %.100q of the stream %q: %v", key, s.Name, err)
		}
		batch = append(batch, stream.Item{ID: stream.ID(key), Value: value})
		after = key
		size += len(key) + len(value)
		if len(batch) == maxStreamEntries || size >= maxStreamBytes {
			break
		}
	}
	return batch, after, nil
}

// Follow subscribes to the stream of key. It yields the existing entries whose entry keys are greater than after, and
// then each new entry. If after is empty, it starts at the first entry. To resume a subscription, pass the Key of the
// last entry that you handled.
//
// As in [Query.Follow], most errors do not end the subscription. If you stay in the loop after such an error, no entry
// is missed or repeated.
//
// The subscription does end, with ringcore.ErrPositionGone, if entry keys that the subscriber has already passed are
// reused for new entries. That happens, for example, when the key is purged and its numbering starts over. In that
// case, call Follow again with an empty after.
func (s Stream[V]) Follow(ctx context.Context, on Caller, key, after string) iter.Seq2[Entry[V], error] {
	return func(yield func(Entry[V], error) bool) {
		at := stream.Position{After: stream.ID(after)}
		for resumed := false; ; resumed = true {
			batch := nextBatch(s.batchesAfter(ctx, on, key, at), resumed, yield)
			if len(batch) == 0 {
				return
			}
			for _, e := range batch {
				if e.ID == at.After { // it brings only Seen
					continue
				}
				entryKey, err := stream.Key(e.ID)
				if !yield(Entry[V]{Key: entryKey, Value: e.Value}, err) {
					return
				}
			}
			last := batch[len(batch)-1]
			at = stream.Position{After: last.ID, Seen: last.Seen}
		}
	}
}

// streamItem is a stream.Item with its value decoded.
type streamItem[V any] struct {
	ID    string `json:"id"`
	Value V      `json:"value"`
	Seen  string `json:"seen"`
}

// batchesAfter follows the stream's query at one position.
func (s Stream[V]) batchesAfter(ctx context.Context, on Caller, key string, at stream.Position) iter.Seq2[[]streamItem[V], error] {
	send := func(at stream.Position) iter.Seq2[[]byte, error] {
		var h header.Header
		if at.Seen != "" {
			h.Marks = header.JSON // see stream.Replies
		}
		options := Options{Bucket: s.Bucket}
		return replies(ctx, on, s.Service, options.call(key, h.Call(s.Name, at.Args())))
	}
	return func(yield func([]streamItem[V], error) bool) {
		for b, err := range stream.Replies(at, send) {
			if !yield(reply[[]streamItem[V]](nil, s.Name, b, err, wire.Internal)) {
				return
			}
		}
	}
}

// nextBatch returns the first of the replies that has entries, and yields the errors before it. It returns nil at the end.
//
// A followed query reports an outage at once only at its start. To its reader a resumed stream has started long ago, so
// that report is held back.
func nextBatch[V any](replies iter.Seq2[[]streamItem[V], error], resumed bool, yield func(Entry[V], error) bool) []streamItem[V] {
	var heldBack error
	for batch, err := range replies {
		heldBack = nil
		if err == nil && len(batch) > 0 {
			return batch
		}
		if resumed && follow.Transient(err) {
			heldBack = err
		} else if err != nil && !yield(Entry[V]{}, err) {
			return nil
		}
		resumed = false
	}
	if heldBack != nil { // it was no outage, but the end of the context or the caller
		yield(Entry[V]{}, heldBack)
	}
	return nil
}
