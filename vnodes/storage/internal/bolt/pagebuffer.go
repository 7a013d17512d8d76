package bolt

import (
	"sync"
	"sync/atomic"
)

// bufferedPages must be at least three: a lookup uses a leaf, its parent and its sibling at the same time.
const bufferedPages = 8

// pageBuffer holds the pages that its last lookups have read, the latest first. A command looks up several keys that
// lie together, and many of them twice. Those of a new key are absent, so the cache of records does not have them.
type pageBuffer [bufferedPages]bufferedPage

type bufferedPage struct {
	version uint64 // of the pointReader that has read it; 0 if it holds no page
	node    node
}

// pageBuffers gives a goroutine, most of the time, the buffer that it has just returned.
var pageBuffers = sync.Pool{New: func() any { return new(pageBuffer) }}

// lastVersion numbers the pointReaders.
var lastVersion atomic.Uint64

// use moves a page to the front. If the buffer lacks it, the oldest makes room, and the caller fills that.
func (b *pageBuffer) use(version, id uint64) (page *bufferedPage, found bool) {
	at := len(b) - 1
	for i := range b {
		if b[i].version == version && b[i].node.id == id {
			at = i
			found = true
			break
		}
	}
	latest := b[at]
	copy(b[1:], b[:at])
	b[0] = latest
	if !found {
		b[0].version = 0
	}
	return &b[0], found
}

// forget has all pages read again.
func (b *pageBuffer) forget() {
	for i := range b {
		b[i].version = 0
	}
}
