package storage

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"runtime"
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// memtable holds a store's unflushed records, guarded by the store's lock. It is an
// open-addressing hash table. Keys are sorted on demand (memtable_sort.go), usually only for the
// flush. Its data is in pooled blocks and pointer-free slices, which the garbage collector need
// not scan.
//
// Keys are numbered in order of arrival. The versions of a key form a list, newest first. Each
// repeats the key, so that a lookup has only two cache misses. One that no reader needs any more is
// overwritten by the next of its size, so that updates take no further memory. A version is, in little endian:
//
//	position u64 | previous version, ref u32 | length of the stored form, and in the top bit: counted, u32 |
//	number of the key u32 | its length u32 | key | stored form
type memtable struct {
	slots  []uint64 // upper half of a key's hash | ref of its newest version; 0 is free. The length is a power of two
	blocks [][]byte
	small  int // the block for small allocations
	used   int // bytes used in that block

	keys []ref      // by number: the newest version
	runs [][]uint32 // sorted runs of key numbers, longest first

	first wal.Position // of the oldest entry, 0 if empty
	last  wal.Position // of the newest one
	bytes int64        // approximate memory use
	pool  *blockPool

	// delta is what the counted records change in the store's digest; see diskstore_digest.go.
	delta     Digest
	tree      *Tree // delta of the hash tree; nil while nothing is counted
	uncounted int
	maxTime   uint64 // the store's maxTime at rotation
}

// ref locates a version: block number, offset.
type ref uint32

const (
	blockBits     = 15 // blockSize is 1 << blockBits
	versionHeader = 24
	countedByte   = 15 // offset of the byte that holds countedBit
	countedBit    = 1 << 31
	// keyOverhead is the approximate memory of a key outside the blocks.
	keyOverhead = 4 + 2*8 + 4
)

// version is a record as of one entry of the log.
type version struct {
	at      wal.Position
	before  ref  // the previous version, which readers see until at is durable; 0 for none
	counted bool // it is in the memtable's delta
	key     []byte
	stored  []byte
}

// hashSeed is the same for all memtables of the process.
var hashSeed = maphash.MakeSeed()

func newMemtable(pool *blockPool) *memtable { return &memtable{pool: pool} }

// free returns the blocks to the pool. No reader may be left.
func (t *memtable) free() {
	t.pool.put(t.blocks)
	*t = memtable{pool: t.pool}
}

// replay is set for log replay, where entries arrive in any order: it keeps a later version.
func (t *memtable) replay(key []byte, r *vnodes.Record, at wal.Position) {
	hash := maphash.Bytes(hashSeed, key)
	slot, had := t.find(key, hash)
	if had && t.version(ref(t.slots[slot])).at > at {
		return
	}
	t.put(key, hash, slot, had, r, at, math.MaxUint64)
}

// set puts the record under key, as of the entry at, in place of what is there.
// durable is the position before which everything is durable.
func (t *memtable) set(key []byte, r *vnodes.Record, at, durable wal.Position) {
	hash := maphash.Bytes(hashSeed, key)
	slot, had := t.find(key, hash)
	t.put(key, hash, slot, had, r, at, durable)
}

// setAll is set for each of writes, in order.
func (t *memtable) setAll(writes []Write, at, durable wal.Position) {
	for part := range slices.Chunk(writes, prefetchKeys) {
		t.prefetch(part)
		for i := range part {
			t.set(part[i].Key, &part[i].Record, at, durable)
		}
	}
}

const prefetchKeys = 32

// prefetch loads what set will read for up to prefetchKeys writes. The loads of each loop do not
// depend on each other, so the processor overlaps their cache misses.
func (t *memtable) prefetch(writes []Write) {
	if len(writes) < 2 || len(t.slots) == 0 {
		return
	}
	var hashes, slots [prefetchKeys]uint64
	mask, sum := uint64(len(t.slots)-1), byte(0)
	for i := range writes {
		hashes[i] = maphash.Bytes(hashSeed, writes[i].Key) >> 32
	}
	for i := range writes {
		slots[i] = t.slots[hashes[i]&mask]
	}
	for i := range writes {
		for next := hashes[i] + 1; slots[i] != 0 && slots[i]>>32 != hashes[i]; next++ {
			slots[i] = t.slots[next&mask]
		}
	}
	var older [prefetchKeys]ref
	for i, s := range slots[:len(writes)] {
		if s != 0 {
			b := t.at(ref(s))
			sum += b[versionHeader+recordHeader]
			older[i] = ref(binary.LittleEndian.Uint32(b[8:]))
		}
	}
	for _, p := range older[:len(writes)] {
		if p != 0 {
			b := t.at(p)
			sum += b[0] + b[min(64, len(b)-1)] + b[min(128, len(b)-1)]
		}
	}
	runtime.KeepAlive(sum)
}

func (t *memtable) put(key []byte, hash uint64, slot int, had bool, r *vnodes.Record, at, durable wal.Position) {
	if had {
		before := ref(t.slots[slot])
		number := t.number(before)
		old, unused := t.version(before), ref(0)
		if old.at < durable { // no reader needs older versions
			unused = old.before
			t.cut(before)
		}
		p, v := t.addVersion(unused, key, number, r, at)
		if old.counted {
			count := t.tally()
			count.remove(key, digestOf(key, old.stored))
			count.add(key, digestOf(key, v))
			t.mark(p)
		}
		t.setBefore(p, before)
		t.keys[number], t.slots[slot] = p, slotOf(hash, p)
	} else {
		p, _ := t.addVersion(0, key, uint32(len(t.keys)), r, at)
		t.addKey(hash, p)
	}
	if t.first == 0 || at < t.first {
		t.first = at
	}
	t.last = max(t.last, at)
}

// count adds to the delta the uncounted version at p, which replaces a record with digest old.
func (t *memtable) count(key []byte, p ref, old Digest) {
	count := t.tally()
	count.add(key, digestOf(key, t.version(p).stored))
	count.remove(key, old)
	t.mark(p)
	t.uncounted--
}

// tally returns a tally of the delta.
func (t *memtable) tally() tally {
	if t.tree == nil {
		t.tree = new(Tree)
	}
	return tally{&t.delta, t.tree}
}

// uncount discards the delta and marks all keys uncounted.
func (t *memtable) uncount() {
	if t.tree == nil {
		return // nothing is in it
	}
	for i := range t.keys {
		t.unmark(t.keys[i])
	}
	t.delta, t.tree, t.uncounted = Digest{}, nil, len(t.keys)
}

// find is the slot of key, whose hash is given.
func (t *memtable) find(key []byte, hash uint64) (slot int, ok bool) {
	if len(t.slots) == 0 {
		return 0, false
	}
	mask := uint64(len(t.slots) - 1)
	for i := hash >> 32 & mask; ; i = (i + 1) & mask {
		s := t.slots[i]
		if s == 0 {
			return 0, false
		}
		if s>>32 == hash>>32 && bytes.Equal(t.keyAt(ref(s)), key) {
			return int(i), true
		}
	}
}

// addKey gives a key that is new the next number; p is its first version.
func (t *memtable) addKey(hash uint64, p ref) {
	if 4*(len(t.keys)+1) > 3*len(t.slots) {
		t.growSlots()
	}
	t.keys = append(t.keys, p)
	t.bytes += keyOverhead
	t.uncounted++
	t.enter(slotOf(hash, p))
}

func (t *memtable) growSlots() {
	old := t.slots
	t.slots = make([]uint64, max(2*len(old), 16))
	for _, s := range old {
		if s != 0 {
			t.enter(s)
		}
	}
}

// slotOf encodes a slot.
func slotOf(hash uint64, p ref) uint64 { return hash&^(1<<32-1) | uint64(p) }

// enter puts s into the first free slot.
func (t *memtable) enter(s uint64) {
	mask := uint64(len(t.slots) - 1)
	i := s >> 32 & mask
	for t.slots[i] != 0 {
		i = (i + 1) & mask
	}
	t.slots[i] = s
}

// alloc allocates n bytes.
func (t *memtable) alloc(n int) (ref, []byte) {
	if n > blockSize/4 {
		t.blocks = append(t.blocks, t.pool.getLarge(n))
		t.bytes += int64(n)
		if len(t.blocks) == 1 {
			t.used = blockSize // block 0 must not take small allocations
		}
		return t.makeRef(len(t.blocks)-1, 0), t.blocks[len(t.blocks)-1]
	}
	if len(t.blocks) == 0 || t.used+n > blockSize {
		t.small, t.used = len(t.blocks), 0
		t.blocks = append(t.blocks, t.pool.get())
		t.bytes += blockSize
	}
	at := t.used
	t.used += n
	return t.makeRef(t.small, at), t.blocks[t.small][at : at+n : at+n]
}

// makeRef never returns 0, which means none.
func (t *memtable) makeRef(block, offset int) ref { return ref((block+1)<<blockBits | offset) }

func (t *memtable) at(p ref) []byte { return t.blocks[p>>blockBits-1][p&(blockSize-1):] }

// key is the key with a number.
func (t *memtable) key(number uint32) []byte { return t.keyAt(t.keys[number]) }

// keyAt is the key of the version at p.
func (t *memtable) keyAt(p ref) []byte {
	b := t.at(p)
	end := versionHeader + binary.LittleEndian.Uint32(b[20:])
	return b[versionHeader:end:end]
}

// number returns the key number of the version at p.
func (t *memtable) number(p ref) uint32 { return binary.LittleEndian.Uint32(t.at(p)[16:]) }

// newest is the newest version under the key with a number.
func (t *memtable) newest(number uint32) version { return t.version(t.keys[number]) }

// addVersion stores a version of r and returns its ref and stored form. p is an unused version of key, or 0.
func (t *memtable) addVersion(p ref, key []byte, number uint32, r *vnodes.Record, at wal.Position) (ref, []byte) {
	n, before := recordHeader+len(r.Value), versionHeader+len(key)
	var b []byte
	if p != 0 && len(t.version(p).stored) == n {
		b = t.at(p)[:before+n]
	} else {
		p, b = t.alloc(before + n)
	}
	binary.LittleEndian.PutUint64(b, uint64(at))
	binary.LittleEndian.PutUint32(b[8:], 0)
	binary.LittleEndian.PutUint32(b[12:], uint32(n))
	binary.LittleEndian.PutUint32(b[16:], number)
	binary.LittleEndian.PutUint32(b[20:], uint32(len(key)))
	copy(b[versionHeader:], key)
	return p, appendRecord(b[before:before:len(b)], key, r)
}

func (t *memtable) version(p ref) version {
	b := t.at(p)
	n := binary.LittleEndian.Uint32(b[12:])
	middle := versionHeader + binary.LittleEndian.Uint32(b[20:])
	end := middle + n&^countedBit
	return version{
		at: wal.Position(binary.LittleEndian.Uint64(b)), before: ref(binary.LittleEndian.Uint32(b[8:])),
		counted: n&countedBit != 0, key: b[versionHeader:middle:middle], stored: b[middle:end:end],
	}
}

func (t *memtable) setBefore(p, before ref) {
	binary.LittleEndian.PutUint32(t.at(p)[8:], uint32(before))
}
func (t *memtable) cut(p ref)    { t.setBefore(p, 0) }
func (t *memtable) mark(p ref)   { t.at(p)[countedByte] |= countedBit >> 24 }
func (t *memtable) unmark(p ref) { t.at(p)[countedByte] &^= countedBit >> 24 }

// latest is the newest version under key, false if there is none.
func (t *memtable) latest(key []byte) (version, bool) {
	if t == nil {
		return version{}, false
	}
	slot, ok := t.find(key, maphash.Bytes(hashSeed, key))
	if !ok {
		return version{}, false
	}
	return t.version(ref(t.slots[slot])), true
}

// visible is the newest version under key that is durable, false if none is.
func (t *memtable) visible(key []byte, durable wal.Position) (version, bool) {
	v, ok := t.latest(key)
	if !ok {
		return v, false
	}
	return t.durableVersion(v, durable)
}

// durableVersion follows the list from v to the first durable version; false if there is none.
func (t *memtable) durableVersion(v version, durable wal.Position) (version, bool) {
	for v.at >= durable {
		if v.before == 0 {
			return v, false
		}
		v = t.version(v.before)
	}
	return v, true
}
