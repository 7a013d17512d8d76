package bolt

import (
	"bytes"
	"math"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// branchIndex is a branch page in memory, reduced to eight bytes of each key. The indexes of a file
// form a tree that grows as lookups pass its pages, up to about 0.4 % of the file's size.
type branchIndex struct {
	prefix   []byte   // common to all keys of the page
	inline   [40]byte // holds a short prefix
	children []indexEntry
	below    atomic.Pointer[[]indexSlot] // by child; nil while none is known to be a branch
	fences   [indexFences]uint64         // the heads of evenly spaced children; they save cache misses
}

const indexFences = 16

// indexSlot holds the index of a page, once there is one.
type indexSlot = atomic.Pointer[branchIndex]

type indexEntry struct {
	head uint64 // record.KeyHead of the child's first key, without the prefix
	page uint64
}

// newBranchIndex returns nil if the keys of n are out of order or out of bounds.
func newBranchIndex(n *node) *branchIndex {
	first, last := n.key(0), n.key(n.n-1)
	common := 0
	for common < min(len(first), len(last)) && first[common] == last[common] {
		common++
	}
	b := &branchIndex{children: make([]indexEntry, n.n)}
	b.prefix = append(b.inline[:0], first[:common]...)
	var before []byte
	for i := range b.children {
		key := n.key(i)
		if bytes.Compare(before, key) >= 0 || !bytes.HasPrefix(key, b.prefix) {
			return nil
		}
		b.children[i], before = indexEntry{b.head(key), n.child(i)}, key
	}
	for f := range b.fences {
		b.fences[f] = b.children[f*n.n/indexFences].head
	}
	return b
}

// size is the approximate memory of b.
func (b *branchIndex) size() int64 { return int64(256 + len(b.prefix) + 16*len(b.children)) }

// head maps keys to numbers, preserving their order. Different keys may get the same number.
func (b *branchIndex) head(key []byte) uint64 {
	if rest, ok := bytes.CutPrefix(key, b.prefix); ok {
		return record.KeyHead(rest)
	}
	if bytes.Compare(key, b.prefix) < 0 {
		return 0
	}
	return math.MaxUint64
}

// search returns the child in which key belongs; false if only the whole keys can tell.
func (b *branchIndex) search(key []byte) (i int, ok bool) {
	fences := b.fences // loaded together with the prefix
	head, f := b.head(key), 0
	for _, fence := range fences[1:] {
		if fence <= head {
			f++
		}
	}
	i = f * len(b.children) / indexFences
	for i+1 < len(b.children) && b.children[i+1].head <= head {
		i++
	}
	return i, i == 0 || b.children[i].head < head
}

// child returns the index of child i, nil if it has none.
func (b *branchIndex) child(i int) *branchIndex {
	if below := b.below.Load(); below != nil {
		return (*below)[i].Load()
	}
	return nil
}

// adopt makes c the index of child i, unless that has one.
func (b *branchIndex) adopt(i int, c *branchIndex) bool {
	if b.below.Load() == nil {
		b.below.CompareAndSwap(nil, new(make([]indexSlot, len(b.children))))
	}
	return (*b.below.Load())[i].CompareAndSwap(nil, c)
}
