package feed

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/fnv"
	"slices"
	"sort"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Change is the new state of a key.
type Change struct {
	Key     []byte
	Event   string    // as in Redis' keyspace notifications: set, del, expired, incrby, hset …
	Time    time.Time // when it was recorded
	Deleted bool      // the key has no value now

	Value   []byte
	Fields  map[string][]byte // nil unless the value is a hash; Value then holds them as JSON
	Expires time.Time         // zero for never
	Omitted bool              // Value was too large for the feed: read the key

	KeptExpiry bool // the event is set, and Expires is that of the value before
}

// Sender sends calls to the key/value service concurrently, and reports their results one at a time.
type Sender func(ctx context.Context, calls []wire.Call, each func(i int, reply []byte, err error))

// Cluster is a Watcher's access to the partitions.
type Cluster struct {
	Ring              *ring.Ring // of any epoch
	Commands, Queries Sender
	Closed            <-chan struct{} // closed when the senders have stopped for good; may be nil

	// Await sends a wire.OpAwait to the key/value service without blocking. It calls done once, from any goroutine, at
	// the latest soon after ctx ends. Without it, watchers poll.
	Await func(ctx context.Context, call wire.Call, done func(reply []byte, err error))
}

// Watcher follows a bucket's changes. It works only during Next and holds little more than its position,
// so it needs no closing. It is for one goroutine at a time.
type Watcher struct {
	hub      *hub
	prefix   []byte
	identity uint64
	at       []cursor // by partition
	ready    []head   // the partitions whose next change was at hand
	move     *move    // nil unless it is following a resize
}

// head describes a partition's next change. It does not refer to the page, which a stalled watcher would pin.
type head struct {
	partition int
	time      uint64
	size      int
}

// Open returns a Watcher that begins after from, or now if that is empty. It must reach all partitions.
func Open(ctx context.Context, c Cluster, bucket string, prefix []byte, from Position) (*Watcher, error) {
	return new(Pool).Open(ctx, c, bucket, prefix, from)
}

// Next waits for the next change. Each is returned once, and those of a partition, and so of a key, in
// the order of their commits.
//
// It fails when ctx ends or a partition has been unreachable for a minute; a later call continues without
// loss. The code position_gone is final: the watcher is over an hour behind, or the cluster has lost its changes.
func (w *Watcher) Next(ctx context.Context) (Change, error) {
	var e codec.FeedEntry
	for ok := false; !ok; e, ok = w.take() {
		if _, err := w.Wait(ctx); err != nil {
			return Change{}, err
		}
	}
	c := Change{
		Key: bytes.Clone(e.Key), Event: e.Event, Time: time.UnixMicro(int64(e.Time)),
		Deleted: e.Deleted, Expires: codec.ExpiryTime(e.Expires), Omitted: e.Omitted, KeptExpiry: e.KeptExpiry,
	}
	if !e.Deleted && !e.Omitted {
		e.Value = bytes.Clone(e.Value) // the page is shared
		c.Value = e.Display()
		c.Fields = e.Fields()
	}
	return c, nil
}

// Wait is Next that leaves the change to a later call, and returns the bytes of its key and value. A server
// with many watchers can thus bound their memory.
func (w *Watcher) Wait(ctx context.Context) (size int, err error) {
	for !w.Buffered() {
		if w.move != nil {
			err = w.followPatiently(ctx)
		} else {
			err = w.refill(ctx)
		}
		if err := w.noteResize(err); err != nil {
			return 0, err
		}
	}
	return w.ready[w.earliest()].size, nil
}

// Buffered reports whether Next has a change at hand. If not, it is a good time to flush output and to
// save the position.
func (w *Watcher) Buffered() bool { return len(w.ready) > 0 }

// refill looks for changes in the pool. If some are missing there or none has come, it reads or waits once.
func (w *Watcher) refill(ctx context.Context) error {
	w.hub.pool.mu.RLock()
	v, err := w.look()
	w.hub.pool.mu.RUnlock()
	switch {
	case err != nil:
		return err
	case len(v.gaps) > 0:
		if err := w.fill(ctx); err != nil {
			return err
		}
		w.hub.pool.mu.RLock()
		defer w.hub.pool.mu.RUnlock()
		_, err = w.look()
		return err
	case w.Buffered():
		return nil
	case v.retryAt.IsZero():
		return w.hub.await(ctx, v.news, nil)
	}
	return w.hub.await(ctx, v.news, time.After(time.Until(v.retryAt)))
}

// view is what a watcher lacks.
type view struct {
	gaps    []int     // partitions in which it is behind the tip, without a page
	retryAt time.Time // when a further such partition may be asked again; zero if there is none
	news    *news
}

// look sets w.ready. pool.mu is held, at least for reading.
func (w *Watcher) look() (v view, err error) {
	h := w.hub
	w.ready = w.ready[:0]
	v.news = h.news
	if w.identity != h.identity {
		return v, codec.ErrPositionGone
	}
	for p, part := range h.parts {
		var rest []codec.FeedEntry
		for pg := part.find(w.at[p].next); pg != nil; pg = part.find(w.at[p].next) {
			rest = w.skip(p, pg)
			if len(rest) > 0 {
				break
			}
		}
		switch {
		case len(rest) > 0:
			w.ready = append(w.ready, headOf(p, &rest[0]))
		case w.at[p].next >= h.tip[p].next:
		case time.Now().Before(part.retryAt):
			v.retryAt = part.retryAt
		default:
			v.gaps = append(v.gaps, p)
		}
	}
	return v, nil
}

// skip advances w in a page of partition p to its next change, and returns the entries from that one on.
func (w *Watcher) skip(p int, pg *page) []codec.FeedEntry {
	first := sort.Search(len(pg.entries), func(i int) bool { return pg.entries[i].Seq >= w.at[p].next })
	for i := first; i < len(pg.entries); i++ {
		if e := &pg.entries[i]; bytes.HasPrefix(e.Key, w.prefix) {
			w.at[p].next = e.Seq
			return pg.entries[i:]
		}
	}
	w.at[p] = cursor{pg.next, pg.more}
	return nil
}

func headOf(p int, e *codec.FeedEntry) head { return head{p, e.Time, len(e.Key) + len(e.Value)} }

// earliest returns the index of the oldest of w.ready.
func (w *Watcher) earliest() (i int) {
	for j := range w.ready {
		if w.ready[j].time < w.ready[i].time {
			i = j
		}
	}
	return i
}

// take consumes the oldest change at hand; false if its page is gone. A partition is no longer ready at the end
// of a page, so that the others are read too.
func (w *Watcher) take() (e codec.FeedEntry, ok bool) {
	w.hub.pool.mu.RLock()
	defer w.hub.pool.mu.RUnlock()
	i := w.earliest()
	p := w.ready[i].partition
	var rest []codec.FeedEntry
	pg := w.hub.parts[p].find(w.at[p].next)
	if pg != nil && w.identity == w.hub.identity {
		rest = w.skip(p, pg)
	}
	if len(rest) > 0 {
		e = rest[0]
		ok = true
		w.at[p].next++
		rest = w.skip(p, pg)
		if len(rest) > 0 {
			w.ready[i] = headOf(p, &rest[0])
			return e, true
		}
	}
	w.ready = slices.Delete(w.ready, i, i+1)
	return e, ok
}

// Position is a place in a bucket's feed. It is opaque, URL-safe text that works on every node.
type Position string

// A position is, in base64:
//
//	u32 CRC of the rest | u8 version | u64 identity | for each partition: uvarint next sequence number
//
// A number of a later era takes six bytes or more, which in a large ring is too much for an HTTP header. Only there,
// splitVersion writes each as uvarint era | uvarint offset, so that older releases can read all other positions.
const (
	positionVersion = 1
	splitVersion    = 2
	splitAbove      = 256 // partitions
	positionHead    = 13
)

// Position returns the place after the last change that Next has returned. It also advances over the
// changes of keys without the prefix.
func (w *Watcher) Position() Position {
	version := byte(positionVersion)
	if len(w.at) > splitAbove && slices.ContainsFunc(w.at, func(c cursor) bool { return feedera.Of(c.next) != 0 }) {
		version = splitVersion
	}
	b := append(make([]byte, crc32.Size, positionHead+3*len(w.at)), version)
	b = binary.BigEndian.AppendUint64(b, w.identity)
	for _, c := range w.at {
		var era uint64
		if version == splitVersion {
			era = feedera.Of(c.next)
			b = binary.AppendUvarint(b, era)
		}
		b = binary.AppendUvarint(b, c.next-feedera.First(era))
	}
	binary.BigEndian.PutUint32(b, crc32.ChecksumIEEE(b[crc32.Size:]))
	return Position(base64.RawURLEncoding.EncodeToString(b))
}

// seek moves w to a position, and to its number of partitions.
func (w *Watcher) seek(to Position) error {
	b, err := base64.RawURLEncoding.DecodeString(string(to))
	if err != nil || len(b) < positionHead || b[crc32.Size] < positionVersion || b[crc32.Size] > splitVersion ||
		binary.BigEndian.Uint32(b) != crc32.ChecksumIEEE(b[crc32.Size:]) {
		return wire.Errorf(wire.BadRequest, "%.40q is not a position: pass one from an earlier watch, whole and unchanged", to)
	}
	w.identity = binary.BigEndian.Uint64(b[crc32.Size+1:])
	numbers := bytes.NewReader(b[positionHead:])
	for w.at = nil; numbers.Len() > 0; {
		var era uint64
		if b[crc32.Size] == splitVersion {
			era, err = binary.ReadUvarint(numbers)
		}
		offset, cut := binary.ReadUvarint(numbers)
		if err != nil || cut != nil {
			return codec.ErrPositionGone
		}
		w.at = append(w.at, cursor{next: feedera.First(era) + offset})
	}
	if !ring.ValidPartitions(len(w.at)) || w.identity == 0 {
		return codec.ErrPositionGone
	}
	return nil
}

// identify hashes the ids of the partitions' feeds. Sequence numbers mean nothing in other feeds.
func identify(bucket string, ids []uint64) uint64 {
	b := []byte(bucket)
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	h := fnv.New64a()
	_, _ = h.Write(b) // never fails
	return h.Sum64()
}
