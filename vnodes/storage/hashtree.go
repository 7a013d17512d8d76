package storage

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/vnodes"
)

// treeBits gives a Tree 1,024 leaves. They fit in 8 KiB, so one round trip shows where two
// replicas differ, and further levels are unnecessary.
const treeBits = 10

// Tree is the hash tree of a store: one level of leaves, each the sum of RecordHash over the live
// records whose keys hash to it. Tombstones are left out, so that collecting them does not make
// trees differ. A missed deletion still shows, as the other replica's live record.
type Tree [1 << treeBits]uint64

// LeafOf returns the leaf of key. It is the same on every node.
func LeafOf(key []byte) int { return int(xxhash.Sum64(key) >> (64 - treeBits)) }

// add adds the digest of one record, unless that is absent or a tombstone.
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

// sum adds o, which may be nil, to t.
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

// Parse decodes what Append wrote; false if b has the wrong length.
func (t *Tree) Parse(b []byte) bool {
	if len(b) != 8*len(t) {
		return false
	}
	for i := range t {
		t[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return true
}

// tally updates a digest and a hash tree together.
type tally struct {
	digest *Digest
	tree   *Tree
}

func (t tally) add(key []byte, one Digest) {
	t.digest.sum(one)
	t.tree.add(key, one)
}

// replace counts that stored takes the place of old, a record of the file or nil.
func (t tally) replace(key, old, stored []byte) error {
	if old != nil {
		d, err := verifiedDigest(key, old)
		if err != nil {
			return err
		}
		t.remove(key, d)
	}
	t.add(key, digestOf(key, stored))
	return nil
}

func (t tally) remove(key []byte, one Digest) {
	t.digest.subtract(one)
	t.tree.remove(key, one)
}

// TreeSize is the length of a Tree's encoding in bytes.
const TreeSize = 8 << treeBits

// Note counts the live record under key.
func (t *Tree) Note(key []byte, r *vnodes.Record) { t.add(key, recordDigest(key, r)) }

// Take copies the leaves in s from o.
func (t *Tree) Take(o *Tree, s *Leaves) {
	for i := range t {
		if s.has(i) {
			t[i] = o[i]
		}
	}
}

// ParseTree undoes Append.
func ParseTree(b []byte) (t Tree, ok bool) { return t, t.Parse(b) }

// Leaves is a set of leaves of a Tree.
type Leaves [1 << treeBits / 8]byte

func (s *Leaves) has(leaf int) bool { return s[leaf/8]&(1<<(leaf%8)) != 0 }

// Set adds leaf to s.
func (s *Leaves) Set(leaf int) { s[leaf/8] |= 1 << (leaf % 8) }

// Empty reports whether s has no leaf.
func (s *Leaves) Empty() bool { return *s == Leaves{} }

// AllLeaves has every leaf.
func AllLeaves() (s Leaves) {
	for i := range s {
		s[i] = 0xff
	}
	return s
}

// Intersect removes from s the leaves that are not in o.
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

// Holds reports whether the leaf of key is in s.
func (s *Leaves) Holds(key []byte) bool { return s.has(LeafOf(key)) }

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
