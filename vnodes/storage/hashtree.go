package storage

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/vnodes"
)

// treeBits says how many leaves a Tree has. A thousand fit into one frame of 8 KiB,
// so that one question and one answer say where two replicas differ, and of a
// partition of a million records one lost record makes a thousand be listed. More
// levels would save bytes only where one frame is too many.
const treeBits = 10

// Tree is the hash tree of a store: one level of leaves, each the sum of RecordHash
// over the live records whose keys fall to it. Two replicas with equal leaves hold
// the same live records there. Tombstones are left out, so that reaping them makes
// no trees differ; one that stands against a live record of another replica shows
// in that record's leaf.
type Tree [1 << treeBits]uint64

// LeafOf is the leaf that key falls to, the same on every node.
func LeafOf(key []byte) int { return int(xxhash.Sum64(key) >> (64 - treeBits)) }

// add counts the record under key whose digest is one; nothing if that is of none.
func (t *Tree) add(key []byte, one Digest) {
	if one.Live != 0 {
		t[LeafOf(key)] += one.Sum
	}
}

// remove undoes add.
func (t *Tree) remove(key []byte, one Digest) {
	if one.Live != 0 {
		t[LeafOf(key)] -= one.Sum
	}
}

// sum makes t the tree of what it and o, which may be nil, describe.
func (t *Tree) sum(o *Tree) {
	if o == nil {
		return
	}
	for i := range t {
		t[i] += o[i]
	}
}

// Append appends the encoding of t to dst: its leaves, big endian.
func (t *Tree) Append(dst []byte) []byte {
	for _, sum := range t {
		dst = binary.BigEndian.AppendUint64(dst, sum)
	}
	return dst
}

// Parse reads what append made; false if b is nothing of the kind.
func (t *Tree) Parse(b []byte) bool {
	if len(b) != 8*len(t) {
		return false
	}
	for i := range t {
		t[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return true
}

// tally keeps a digest and a tree while single records come and go.
type tally struct {
	digest *Digest
	tree   *Tree
}

func (t tally) add(key []byte, one Digest) {
	t.digest.sum(one)
	t.tree.add(key, one)
}

func (t tally) remove(key []byte, one Digest) {
	t.digest.subtract(one)
	t.tree.remove(key, one)
}

// TreeSize is the length of a Tree's encoding in bytes.
const TreeSize = 8 << treeBits

// Note counts the live record under key.
func (t *Tree) Note(key []byte, r *vnodes.Record) { t.add(key, recordDigest(key, r)) }

// Take makes the leaves in s those of o.
func (t *Tree) Take(o *Tree, s *Leaves) {
	for i := range t {
		if s.Has(i) {
			t[i] = o[i]
		}
	}
}

// ParseTree undoes Append.
func ParseTree(b []byte) (t Tree, ok bool) { return t, t.Parse(b) }

// Leaves is a set of leaves of a Tree.
type Leaves [1 << treeBits / 8]byte

func (s *Leaves) Has(leaf int) bool { return s[leaf/8]&(1<<(leaf%8)) != 0 }

func (s *Leaves) Set(leaf int) { s[leaf/8] |= 1 << (leaf % 8) }

func (s *Leaves) Empty() bool { return *s == Leaves{} }

// AllLeaves has every leaf.
func AllLeaves() (s Leaves) {
	for i := range s {
		s[i] = 0xff
	}
	return s
}

// Intersect takes what is not in o out of s.
func (s *Leaves) Intersect(o *Leaves) {
	for i := range s {
		s[i] &= o[i]
	}
}

// Differing are the leaves in which a and b differ.
func Differing(a, b *Tree) (s Leaves) {
	for i := range a {
		if a[i] != b[i] {
			s.Set(i)
		}
	}
	return s
}

// Holds reports whether key falls to one of s.
func (s *Leaves) Holds(key []byte) bool { return s.Has(LeafOf(key)) }

// Add adds the leaves of o to s.
func (s *Leaves) Add(o *Leaves) {
	for i := range s {
		s[i] |= o[i]
	}
}

// ParseLeaves reads a stored set.
func ParseLeaves(b []byte) (s Leaves, ok bool) {
	return s, copy(s[:], b) == len(s) && len(b) == len(s)
}
