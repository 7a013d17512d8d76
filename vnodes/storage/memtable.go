package storage

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// memtable holds a store's records that are newer than its file: one goroutine at a
// time may change it, or several read it, by the store's lock. A hash finds a key;
// the order of the keys is made when somebody wants it (see tableorder.go), which
// most tables see once, when they are written. All of it lies in blocks of a pool
// and in slices without pointers, so that the garbage collector has nothing to
// look at, and a table goes as a whole.
//
// A key is numbered when it first comes. Its versions hang one behind the other,
// the newest first. Each has the key beside it, so that whoever looks for the record meets
// memory that is not in the caches twice, in the hash and there. In blocks, integers in
// little endian:
//
//	position u64 | the version before, place u32 | length of the stored form, and in the top bit: counted, u32 |
//	number of the key u32 | its length u32 | key | stored form
type memtable struct {
	slots  []uint64 // the hash: upper half of a key's hash | its newest version; 0 is free. A power of two of them
	blocks [][]byte
	small  int // number of the block that takes the next small thing
	used   int // of that one

	keys []ref      // by number: the newest version
	runs [][]uint32 // numbers of the first keys, in the order of the keys, in runs of falling length

	first wal.Position // of the oldest entry, 0 if empty
	last  wal.Position // of the newest one
	bytes int64        // memory in use, about
	pool  *blockPool

	// What the records in the table change in the digest of what lies below them, the
	// uncounted ones left out: for those nobody has looked yet what they replace.
	delta     Digest
	tree      *Tree // the same of the hash tree; nil while nothing is counted
	uncounted int
	maxTime   uint64 // of the store, when the table was frozen
}

// ref is where something lies in a table's blocks: number of the block, offset.
type ref uint32

const (
	blockBits     = 15 // blockSize is 1 << blockBits
	versionHeader = 24
	countedByte   = 15 // of a version: has the top bit of the length
	countedBit    = 1 << 31
	// keyOverhead is about what a key costs besides what lies in blocks.
	keyOverhead = 4 + 2*8 + 4
)

// version is a record as of one entry of the log.
type version struct {
	at      wal.Position
	before  ref  // what it replaced: what a reader may see until at is durable; 0 if that is not in the table
	counted bool // it is in the table's delta
	key     []byte
	stored  []byte
}

// hashSeed is the same for all tables of the process.
var hashSeed = maphash.MakeSeed()

func newMemtable(pool *blockPool) *memtable { return &memtable{pool: pool} }

// free gives the table's memory back. Nobody may look at it any more.
func (t *memtable) free() {
	t.pool.put(t.blocks)
	*t = memtable{pool: t.pool}
}

// replay is set for an entry of the log that is read again, after newer ones
// perhaps: it does nothing if the table has one of those.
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

func (t *memtable) put(key []byte, hash uint64, slot int, had bool, r *vnodes.Record, at, durable wal.Position) {
	if had {
		before := ref(t.slots[slot])
		number := t.number(before)
		p, v := t.allocVersion(key, number, r, at)
		old := t.version(before)
		if old.counted {
			count := t.tally()
			count.remove(key, digestOf(key, old.stored))
			count.add(key, digestOf(key, v))
			t.mark(p)
		}
		if old.at < durable {
			t.cut(before) // nobody looks behind it any more
		}
		t.setBefore(p, before)
		t.keys[number], t.slots[slot] = p, slotOf(hash, p)
	} else {
		p, _ := t.allocVersion(key, uint32(len(t.keys)), r, at)
		t.addKey(hash, p)
	}
	if t.first == 0 || at < t.first {
		t.first = at
	}
	t.last = max(t.last, at)
}

// count takes the version at p, which is under key and not counted yet, and
// replaces old, into the table's delta.
func (t *memtable) count(key []byte, p ref, old Digest) {
	count := t.tally()
	count.add(key, digestOf(key, t.version(p).stored))
	count.remove(key, old)
	t.mark(p)
	t.uncounted--
}

// tally is what counts the table's records.
func (t *memtable) tally() tally {
	if t.tree == nil {
		t.tree = new(Tree)
	}
	return tally{&t.delta, t.tree}
}

// uncount takes everything out of the table's delta again.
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

// slotOf is what the slot of a key with that hash has when p is the newest version.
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

// alloc is n bytes of the table's memory.
func (t *memtable) alloc(n int) (ref, []byte) {
	if n > blockSize/4 {
		t.blocks = append(t.blocks, t.pool.getLarge(n))
		t.bytes += int64(n)
		if len(t.blocks) == 1 {
			t.used = blockSize // it is no block for small things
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

// makeRef leaves 0 to mean nowhere.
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

// number is that of the key of the version at p.
func (t *memtable) number(p ref) uint32 { return binary.LittleEndian.Uint32(t.at(p)[16:]) }

// newest is the newest version under the key with a number.
func (t *memtable) newest(number uint32) version { return t.version(t.keys[number]) }

// allocVersion makes a version of r under key, which has a number, and returns its place and stored form.
func (t *memtable) allocVersion(key []byte, number uint32, r *vnodes.Record, at wal.Position) (ref, []byte) {
	n, before := recordHeader+len(r.Value), versionHeader+len(key)
	p, b := t.alloc(before + n)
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

// durableVersion is the newest of v and what it replaced that is durable, false if none is.
func (t *memtable) durableVersion(v version, durable wal.Position) (version, bool) {
	for v.at >= durable {
		if v.before == 0 {
			return v, false
		}
		v = t.version(v.before)
	}
	return v, true
}
