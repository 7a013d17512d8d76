package feed

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"unsafe"
	"weak"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Bounds of the pages that a Pool keeps.
const (
	poolBytes = 16 << 20
	pageAge   = 10 * time.Second
)

// Pool lets the watchers of one cluster share their requests. It keeps the pages that were read last, and a
// watcher only its position, so neither requests nor memory grow with the number of watchers. A Pool has
// no goroutine and needs no closing. The zero value is ready for use.
type Pool struct {
	mu    sync.RWMutex // guards the pool and its hubs; never held during a request
	hubs  map[hubID]weak.Pointer[hub]
	pages []*page // of all hubs, oldest first
	bytes int     // of pages
}

type hubID struct {
	bucket     string
	partitions int
}

// page is a run of a partition's changes, without those of keys that no watcher wants.
type page struct {
	of         *partition
	from, next uint64 // sequence numbers
	more       bool   // the change next existed when it was read
	entries    []codec.FeedEntry
	bytes      int
	readAt     time.Time
}

// Open is the function Open for a Watcher that shares its requests. c must always be the same cluster, with the
// same credentials.
func (p *Pool) Open(ctx context.Context, c Cluster, bucket string, prefix []byte, from Position) (*Watcher, error) {
	if err := codec.CheckBucket(bucket); err != nil {
		return nil, err
	}
	if len(prefix) > codec.MaxKey {
		return nil, wire.Errorf(wire.TooLarge, "the prefix has %d bytes, and a key at most %d", len(prefix), codec.MaxKey)
	}
	w := &Watcher{prefix: bytes.Clone(prefix), at: make([]cursor, c.Ring.Q())}
	begin := w.beginNow
	if from != "" {
		if err := w.seek(from); err != nil {
			return nil, err
		}
		begin = w.resume
	}
	w.hub = p.join(c, bucket, w.prefix, len(w.at))
	err := begin(ctx)
	for err != nil {
		if err := w.noteResize(err); err != nil {
			return nil, err
		}
		err = w.follow(ctx)
	}
	return w, nil
}

// join returns the hub of a bucket, which from now on reads the keys with prefix too.
func (p *Pool) join(c Cluster, bucket string, prefix []byte, partitions int) *hub {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := hubID{bucket, partitions}
	h := p.hubs[id].Value()
	if h == nil {
		if p.hubs == nil {
			p.hubs = map[hubID]weak.Pointer[hub]{}
		}
		maps.DeleteFunc(p.hubs, func(_ hubID, h weak.Pointer[hub]) bool { return h.Value() == nil })
		h = newHub(p, c, bucket, prefix, partitions)
		p.hubs[id] = weak.Make(h)
	}
	if !bytes.HasPrefix(prefix, h.prefix) {
		for !bytes.HasPrefix(prefix, h.prefix) {
			h.prefix = h.prefix[:len(h.prefix)-1]
		}
		h.dropPages()
	}
	p.trim()
	return h
}

// parsePage returns the page in a reply to a query that began at from.
func parsePage(reply *codec.FeedPage, from uint64) (*page, error) {
	pg := &page{from: from, next: reply.Next, more: reply.More, readAt: time.Now()}
	for rest := bytes.Clone(reply.Entries); len(rest) > 0; {
		e, after, ok := codec.CutFeedEntry(rest)
		if !ok {
			return nil, codec.ErrFeedRecord
		}
		pg.entries = append(pg.entries, e)
		rest = after
	}
	pg.bytes = int(unsafe.Sizeof(*pg)) + len(reply.Entries) + cap(pg.entries)*int(unsafe.Sizeof(codec.FeedEntry{}))
	return pg, nil
}

// add keeps pg as a page of part. mu is held.
func (p *Pool) add(part *partition, pg *page) {
	if pg.next > pg.from {
		pg.of = part
		part.pages = slices.Insert(part.pages, part.after(pg.from), pg)
		p.pages = append(p.pages, pg)
		p.bytes += pg.bytes
	}
	p.trim()
}

// trim drops the oldest pages. A watcher that still needs one reads it again. mu is held.
func (p *Pool) trim() {
	for len(p.pages) > 0 && (p.bytes > poolBytes || time.Since(p.pages[0].readAt) > pageAge) {
		pg := p.pages[0]
		if i := slices.Index(pg.of.pages, pg); i >= 0 {
			pg.of.pages = slices.Delete(pg.of.pages, i, i+1)
		}
		p.pages[0] = nil
		p.pages = p.pages[1:]
		p.bytes -= pg.bytes
	}
}

// after returns the index of the first page that begins after seq.
func (part *partition) after(seq uint64) int {
	i, _ := slices.BinarySearchFunc(part.pages, seq+1, func(pg *page, seq uint64) int { return cmp.Compare(pg.from, seq) })
	return i
}

// find returns a page that covers seq, or nil.
func (part *partition) find(seq uint64) *page {
	if i := part.after(seq) - 1; i >= 0 && part.pages[i].covers(seq) {
		return part.pages[i]
	}
	return nil
}

// covers reports whether a cursor from pg.from on lies in pg. A page may begin with a jump, and the numbers that this
// passes over are those of lost changes.
func (pg *page) covers(seq uint64) bool {
	passedOver := seq != pg.from && feedera.Of(seq) != feedera.Of(pg.next)
	return seq < pg.next && !passedOver
}
