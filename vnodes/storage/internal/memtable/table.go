package memtable

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"runtime"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Table is an open-addressing hash table. Keys are sorted on demand (order.go), usually only for the
// flush. Its data is in pooled blocks and pointer-free slices, which the garbage collector need
// not scan.
//
// Keys are numbered in order of arrival. The versions of a key form a list, newest first. Each
// repeats the key, so that a lookup has only two cache misses. One that no reader needs any more is
// overwritten by the next of its size, so that updates take no further memory. A version is, in little endian:
//
//	position u64 | previous version, ref u32 | length of the stored form, and in the top bit: marked, u32 |
//	number of the key u32 | its length u32 | key | stored form
type Table struct {
	slots  []uint64 // upper half of a key's hash | ref of its newest version; 0 is free. The length is a power of two
	blocks [][]byte
	small  int // the block for small allocations
	used   int // bytes used in that block

	keys []ref      // by number: the newest version
	runs [][]uint32 // sorted runs of key numbers, longest first

	first  wal.Position
	last   wal.Position
	marked int
	bytes  int64
	pool   *Pool
}

// ref locates a version: block number, offset.
type ref uint32

const (
	blockBits     = 15 // blockSize is 1 << blockBits
	versionHeader = 24
	markByte      = 15 // offset of the byte that holds markBit
	markBit       = 1 << 31
	// keyOverhead is the approximate memory of a key outside the blocks.
	keyOverhead = 4 + 2*8 + 4
)

// Version is a record as of one entry of the log.
type Version struct {
	Key, Stored []byte // in the table's memory
	Marked      bool   // the key is

	at     wal.Position
	before ref // the previous version, which readers see until at is durable; 0 for none
}

// hashSeed is the same for all memtables of the process.
var hashSeed = maphash.MakeSeed()

// New returns an empty table.
func New(pool *Pool) Table { return Table{pool: pool} }

// Len is the number of keys.
func (t *Table) Len() int { return len(t.keys) }

// Bytes is the approximate memory use.
func (t *Table) Bytes() int64 { return t.bytes }

// First is the position of the oldest entry of the log that t covers, 0 if there is none.
func (t *Table) First() wal.Position { return t.first }

// Last is the position of the newest one.
func (t *Table) Last() wal.Position { return t.last }

// Cover extends First and Last to an entry, as Set does.
func (t *Table) Cover(at wal.Position) {
	if t.first == 0 || at < t.first {
		t.first = at
	}
	t.last = max(t.last, at)
}

// Free returns the blocks to the pool. No reader may be left.
func (t *Table) Free() {
	t.pool.put(t.blocks)
	*t = Table{pool: t.pool}
}

// Replay is Set for log replay, where entries arrive in any order: it keeps a later version.
func (t *Table) Replay(key []byte, r *vnodes.Record, at wal.Position) {
	hash := maphash.Bytes(hashSeed, key)
	slot, had := t.find(key, hash)
	if had && t.version(ref(t.slots[slot])).at > at {
		return
	}
	t.put(key, hash, slot, had, r, at, math.MaxUint64)
}

// Set puts the record under key, as of the entry at, in place of what is there.
// durable is the position before which everything is durable. If the key is marked, Set returns
// the stored forms of the old and the new record.
func (t *Table) Set(key []byte, r *vnodes.Record, at, durable wal.Position) (old, stored []byte) {
	hash := maphash.Bytes(hashSeed, key)
	slot, had := t.find(key, hash)
	return t.put(key, hash, slot, had, r, at, durable)
}

// PrefetchKeys is how many keys Prefetch takes.
const PrefetchKeys = 32

// Prefetch loads what Set will read for up to PrefetchKeys keys. The loads of each loop do not
// depend on each other, so the processor overlaps their cache misses.
func (t *Table) Prefetch(keys [][]byte) {
	if len(keys) < 2 || len(t.slots) == 0 {
		return
	}
	var hashes, slots [PrefetchKeys]uint64
	mask := uint64(len(t.slots) - 1)
	var sum byte
	for i := range keys {
		hashes[i] = maphash.Bytes(hashSeed, keys[i]) >> 32
	}
	for i := range keys {
		slots[i] = t.slots[hashes[i]&mask]
	}
	for i := range keys {
		for next := hashes[i] + 1; slots[i] != 0 && slots[i]>>32 != hashes[i]; next++ {
			slots[i] = t.slots[next&mask]
		}
	}
	var older [PrefetchKeys]ref
	for i, s := range slots[:len(keys)] {
		if s != 0 {
			b := t.at(ref(s))
			sum += b[versionHeader+record.Header]
			older[i] = ref(binary.LittleEndian.Uint32(b[8:]))
		}
	}
	for _, p := range older[:len(keys)] {
		if p != 0 {
			b := t.at(p)
			sum += b[0] + b[min(64, len(b)-1)] + b[min(128, len(b)-1)]
		}
	}
	runtime.KeepAlive(sum)
}

func (t *Table) put(key []byte, hash uint64, slot int, had bool, r *vnodes.Record, at, durable wal.Position) (old, stored []byte) {
	t.Cover(at)
	if !had {
		p, _ := t.addVersion(0, key, uint32(len(t.keys)), r, at)
		t.addKey(hash, p)
		return nil, nil
	}
	before := ref(t.slots[slot])
	number := t.number(before)
	replaced := t.version(before)
	var unused ref
	if replaced.at < durable { // no reader needs older versions
		unused = replaced.before
		t.setBefore(before, 0)
	}
	p, stored := t.addVersion(unused, key, number, r, at)
	t.setBefore(p, before)
	t.keys[number] = p
	t.slots[slot] = slotOf(hash, p)
	if !replaced.Marked {
		return nil, nil
	}
	t.mark(p)
	return replaced.Stored, stored
}

// Mark marks the key with a number, unless it is marked, and reports whether it did.
func (t *Table) Mark(number uint32) bool {
	if t.Newest(number).Marked {
		return false
	}
	t.mark(t.keys[number])
	t.marked++
	return true
}

func (t *Table) mark(p ref) { t.at(p)[markByte] |= markBit >> 24 }

// Marked is the number of marked keys.
func (t *Table) Marked() int { return t.marked }

// UnmarkAll removes all marks.
func (t *Table) UnmarkAll() {
	for _, p := range t.keys {
		t.at(p)[markByte] &^= markBit >> 24
	}
	t.marked = 0
}

// find is the slot of key, whose hash is given.
func (t *Table) find(key []byte, hash uint64) (slot int, ok bool) {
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
func (t *Table) addKey(hash uint64, p ref) {
	if 4*(len(t.keys)+1) > 3*len(t.slots) {
		t.growSlots()
	}
	t.keys = append(t.keys, p)
	t.bytes += keyOverhead
	t.enter(slotOf(hash, p))
}

func (t *Table) growSlots() {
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
func (t *Table) enter(s uint64) {
	mask := uint64(len(t.slots) - 1)
	i := s >> 32 & mask
	for t.slots[i] != 0 {
		i = (i + 1) & mask
	}
	t.slots[i] = s
}

// alloc allocates n bytes.
func (t *Table) alloc(n int) (ref, []byte) {
	if n > blockSize/4 {
		t.blocks = append(t.blocks, t.pool.getLarge(n))
		t.bytes += max(int64(n), t.pool.leastLarge)
		if len(t.blocks) == 1 {
			t.used = blockSize // block 0 must not take small allocations
		}
		return t.makeRef(len(t.blocks)-1, 0), t.blocks[len(t.blocks)-1]
	}
	if len(t.blocks) == 0 || t.used+n > blockSize {
		t.small = len(t.blocks)
		t.used = 0
		t.blocks = append(t.blocks, t.pool.get())
		t.bytes += blockSize
	}
	at := t.used
	t.used += n
	return t.makeRef(t.small, at), t.blocks[t.small][at : at+n : at+n]
}

// makeRef never returns 0, which means none.
func (t *Table) makeRef(block, offset int) ref { return ref((block+1)<<blockBits | offset) }

func (t *Table) at(p ref) []byte { return t.blocks[p>>blockBits-1][p&(blockSize-1):] }

// Key is the key with a number.
func (t *Table) Key(number uint32) []byte { return t.keyAt(t.keys[number]) }

// keyAt is the key of the version at p.
func (t *Table) keyAt(p ref) []byte {
	b := t.at(p)
	end := versionHeader + binary.LittleEndian.Uint32(b[20:])
	return b[versionHeader:end:end]
}

// number returns the key number of the version at p.
func (t *Table) number(p ref) uint32 { return binary.LittleEndian.Uint32(t.at(p)[16:]) }

// Newest is the newest version under the key with a number.
func (t *Table) Newest(number uint32) Version { return t.version(t.keys[number]) }

// addVersion stores a version of r and returns its ref and stored form. p is an unused version of key, or 0.
func (t *Table) addVersion(p ref, key []byte, number uint32, r *vnodes.Record, at wal.Position) (ref, []byte) {
	n := record.Header + len(r.Value)
	before := versionHeader + len(key)
	var b []byte
	if p != 0 && len(t.version(p).Stored) == n {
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
	return p, record.Append(b[before:before:len(b)], key, r)
}

func (t *Table) version(p ref) Version {
	b := t.at(p)
	n := binary.LittleEndian.Uint32(b[12:])
	middle := versionHeader + binary.LittleEndian.Uint32(b[20:])
	end := middle + n&^markBit
	return Version{
		at: wal.Position(binary.LittleEndian.Uint64(b)), before: ref(binary.LittleEndian.Uint32(b[8:])),
		Marked: n&markBit != 0, Key: b[versionHeader:middle:middle], Stored: b[middle:end:end],
	}
}

func (t *Table) setBefore(p, before ref) {
	binary.LittleEndian.PutUint32(t.at(p)[8:], uint32(before))
}

// Latest is the newest version under key, false if there is none.
func (t *Table) Latest(key []byte) (Version, bool) {
	slot, ok := t.find(key, maphash.Bytes(hashSeed, key))
	if !ok {
		return Version{}, false
	}
	return t.version(ref(t.slots[slot])), true
}

// Visible is the newest version under key that is durable, false if none is.
func (t *Table) Visible(key []byte, durable wal.Position) (Version, bool) {
	v, ok := t.Latest(key)
	if !ok {
		return v, false
	}
	return t.durableVersion(v, durable)
}

// durableVersion follows the list from v to the first durable version; false if there is none.
func (t *Table) durableVersion(v Version, durable wal.Position) (Version, bool) {
	for v.at >= durable {
		if v.before == 0 {
			return v, false
		}
		v = t.version(v.before)
	}
	return v, true
}
