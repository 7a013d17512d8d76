package cache

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
)

// Cache is safe for concurrent use.
type Cache struct {
	shards [shards]shard
	memory []byte
}

// MaxEntry is the size of the longest entry. Longer records fill their pages well enough.
const MaxEntry = 2 << 10

const (
	shards         = 32
	bytesPerBucket = 1 << 10
	entryHeader    = 12
	positionBits   = 48
	positionMask   = 1<<positionBits - 1
)

// shard is a ring of entries, in which new ones overwrite the oldest, and a hash table of their
// positions. An entry is, in little endian:
//
//	version u64 | key length u16 | length of the stored form u16 | key | stored form
type shard struct {
	mu      sync.Mutex
	end     uint64 // the position of the next entry; positions grow, and wrap around in the ring
	ring    []byte
	buckets []bucket // nil until the first offer
}

// bucket fills one cache line.
type bucket struct {
	slots [6]uint64 // tag | position
	seen  [8]uint16 // the tags of records that were offered once, newest first
}

// Key names a record in one version of a store.
type Key struct {
	version, hash uint64
	key           []byte
}

var hashSeed = maphash.MakeSeed()

// NewKey returns the Key of a record.
func NewKey(version uint64, key []byte) Key {
	return Key{version, maphash.Bytes(hashSeed, key) ^ version, key}
}

// tag is never 0, which marks a free slot.
func (k Key) tag() uint16 { return max(uint16(k.hash>>positionBits), 1) }

// New returns a cache for about so many bytes, in huge pages if asked.
func New(size int64, huge bool) *Cache {
	each := max(int(size/shards), 4*MaxEntry)
	c := &Cache{memory: mmap.Alloc(each * shards)}
	if huge {
		system.AdviseHugePages(c.memory)
	}
	for i := range c.shards {
		c.shards[i].ring = c.memory[i*each:][:each:each]
		c.shards[i].end = uint64(each) // free slots look oldest
	}
	return c
}

// Close frees the memory. Nothing is cached afterwards.
func (c *Cache) Close() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.ring = nil
		s.buckets = nil
		s.mu.Unlock()
	}
	mmap.Free(c.memory)
}

// Get returns a copy of the stored form of a record; nil if it is not cached.
func (c *Cache) Get(k Key) []byte {
	s := &c.shards[k.hash%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	slot, stored := s.find(k)
	if slot == nil {
		return nil
	}
	stored = append(make([]byte, 0, len(stored)), stored...)
	if s.age(*slot) > uint64(len(s.ring))*3/4 { // it would soon be overwritten
		*slot = s.append(k, stored)
	}
	return stored
}

// Update replaces a record if it is cached.
func (c *Cache) Update(k Key, stored []byte) {
	s := &c.shards[k.hash%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	switch slot, old := s.find(k); {
	case slot == nil:
	case len(old) == len(stored):
		copy(old, stored)
	case k.fits(stored):
		*slot = s.append(k, stored)
	default:
		*slot &= positionMask // no key has the tag 0
	}
}

func (k Key) fits(stored []byte) bool {
	return entryHeader+len(k.key)+len(stored) <= MaxEntry
}

// find returns a record's slot and its stored form in the ring; nil if it is not cached.
func (s *shard) find(k Key) (slot *uint64, stored []byte) {
	if s.buckets == nil {
		return nil, nil
	}
	b := s.bucket(k)
	size := uint64(len(s.ring))
	le := binary.LittleEndian
	for i, slot := range &b.slots {
		age := s.age(slot)
		if uint16(slot>>positionBits) != k.tag() || age > size {
			continue
		}
		e := s.ring[(s.end-age)%size:]
		middle := entryHeader + int(le.Uint16(e[8:]))
		if le.Uint64(e) == k.version && bytes.Equal(e[entryHeader:middle], k.key) {
			return &b.slots[i], e[middle:][:le.Uint16(e[10:])]
		}
	}
	return nil, nil
}

// Offer notes that a verified record was read from its file, and caches it if it qualifies.
func (c *Cache) Offer(k Key, stored []byte) {
	if !k.fits(stored) {
		return
	}
	s := &c.shards[k.hash%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ring == nil {
		return
	}
	if s.buckets == nil {
		s.buckets = make([]bucket, len(s.ring)/bytesPerBucket)
	}
	b := s.bucket(k)
	if full := s.end >= 2*uint64(len(s.ring)); full && !slices.Contains(b.seen[:], k.tag()) {
		copy(b.seen[1:], b.seen[:])
		b.seen[0] = k.tag()
		return
	}
	if slot, _ := s.find(k); slot != nil { // another reader was faster
		return
	}
	oldest := 0
	for i, slot := range &b.slots {
		if s.age(slot) > s.age(b.slots[oldest]) {
			oldest = i
		}
	}
	b.slots[oldest] = s.append(k, stored)
}

func (s *shard) bucket(k Key) *bucket {
	return &s.buckets[uint32(k.hash/shards)%uint32(len(s.buckets))]
}

// age is how many bytes were written from the slot's entry on. The entry is gone if that exceeds
// the ring.
func (s *shard) age(slot uint64) uint64 { return (s.end - slot) & positionMask }

// append writes an entry and returns its slot.
func (s *shard) append(k Key, stored []byte) (slot uint64) {
	n := uint64(entryHeader + len(k.key) + len(stored))
	size := uint64(len(s.ring))
	le := binary.LittleEndian
	if left := size - s.end%size; left < n {
		s.end += left
	}
	e := s.ring[s.end%size:]
	le.PutUint64(e, k.version)
	le.PutUint16(e[8:], uint16(len(k.key)))
	le.PutUint16(e[10:], uint16(len(stored)))
	copy(e[entryHeader:], k.key)
	copy(e[entryHeader+len(k.key):], stored)
	slot = uint64(k.tag())<<positionBits | s.end&positionMask
	s.end += n
	return slot
}
