package bolt

import (
	"bytes"
	"errors"
	"math"
	"os"
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Index is what the lookups in all files of a disk share.
type Index struct {
	Room   atomic.Int64 // bytes left for the indexes of branch pages
	Misses vfs.Misses   // of the page cache
	Off    bool         // all lookups search the files' mappings

	ticks atomic.Uint32
}

// Tick forgets what is known about the page cache. It is called once a second.
func (ix *Index) Tick() {
	ix.Misses.Forget()
	ix.ticks.Add(1)
}

// pointReader looks up single records in one version of a file:
//
//	index of the branch pages → one read of a leaf
//
// It avoids the file's mapping, where a read cannot be declined, and takes far more than the page.
//
// It decides the common cases only. Long keys, long values, gaps between branches and all signs of
// damage are left to pager.find.
type pointReader struct {
	version uint64 // unique in the process
	index   *Index
	file    *vfs.RandomReader
	pages   *pager
	root    *branchIndex
	indexed atomic.Int64 // its part of index.Room

	last atomic.Pointer[[]byte] // the file's last key, once a lookup has passed the end of a branch
}

const (
	// A file of fewer than mappedPages pages is searched faster in its mapping.
	mappedPages = 32
	// longPage is the size above which a page with overflow is not worth copying.
	longPage = 16 << 10
)

var errUndecided = errors.New("the lookup needs the mapped file")

// newPointReader returns nil if the file is not suited for one.
func newPointReader(p *pager, file *os.File, index *Index) *pointReader {
	if index == nil || index.Off || p.count < mappedPages || p.pageSize > longPage || p.records.leaf || p.records.id == 0 {
		return nil
	}
	root := newBranchIndex(&p.records)
	if root == nil {
		return nil
	}
	return &pointReader{version: lastVersion.Add(1), index: index, file: vfs.NewRandomReader(file, &index.Misses), pages: p, root: root}
}

// close gives up the index. No lookup may be running.
func (r *pointReader) close() {
	if r != nil {
		r.index.Room.Add(r.indexed.Swap(0))
	}
}

// find returns the stored form of the record under key, nil if there is none.
func (r *pointReader) find(key []byte, buf *pageBuffer, wait bool) ([]byte, error) {
	if last := r.last.Load(); last != nil && bytes.Compare(key, *last) > 0 { // as when keys ascend
		return nil, nil
	}
	leaf, parent, err := r.leaf(key, buf, wait)
	if err != nil {
		return nil, err
	}
	i, equal := leaf.search(key)
	if !equal {
		switch before := leaf.intact(i - 1); {
		case before && leaf.intact(i): // nothing lies between two intact neighbours
			return nil, nil
		case before && i == leaf.n:
			return nil, r.confirmGap(key, &leaf, parent, buf, wait)
		}
		return nil, errUndecided
	}
	stored, _ := leaf.value(i)
	if stored == nil {
		return nil, errUndecided
	}
	return stored, nil
}

// confirmGap checks that key lies between leaf and its right sibling, as confirmAbsent does.
func (r *pointReader) confirmGap(key []byte, leaf *node, parentID uint64, buf *pageBuffer, wait bool) error {
	parent, err := r.read(parentID, buf, wait)
	if err != nil {
		return err
	}
	i := parent.childFor(key)
	if i+1 >= parent.n {
		r.learnLast()
		return errUndecided
	}
	if leaf.within(parent.key(i), parent.key(i+1)) != nil {
		return errUndecided
	}
	sibling, err := r.read(parent.child(i+1), buf, wait)
	if err == nil && sibling.within(parent.key(i+1), nil) != nil {
		return errUndecided
	}
	return err
}

// learnLast sets last, unless it is known or the file's end is damaged.
func (r *pointReader) learnLast() {
	if r.last.Load() != nil {
		return
	}
	if last := r.pages.lastKey(); last != nil {
		r.last.Store(&last)
	}
}

// intact reports whether element i of a leaf exists and is a valid record.
func (n *node) intact(i int) bool {
	if i < 0 || i >= n.n {
		return false
	}
	stored, _ := n.value(i)
	_, err := record.Parse(n.key(i), stored)
	return err == nil
}

// leaf reads the leaf in which key belongs, and indexes the branches on the way.
func (r *pointReader) leaf(key []byte, buf *pageBuffer, wait bool) (n node, parent uint64, err error) {
	b := r.root
	id := r.pages.records.id
	for range maxDepth {
		i, ok := b.search(key)
		if !ok {
			if i, err = r.breakTie(key, b, id, i, buf, wait); err != nil {
				return n, 0, err
			}
		}
		entry := b.children[i]
		next := b.child(i)
		if next == nil {
			if n, err = r.read(entry.page, buf, wait); err != nil {
				return n, 0, err
			}
			if n.n == 0 || b.head(n.key(0)) != entry.head {
				break
			}
			if n.leaf {
				return n, id, nil
			}
			next = newBranchIndex(&n)
			if next == nil {
				break
			}
			r.keep(b, i, next)
		}
		b = next
		id = entry.page
	}
	return n, 0, errUndecided
}

// breakTie returns the child in which key belongs, if it has the same head as child i of b, which indexes page id.
// Usually key is the first of that child, so reading the child saves the read of the branch.
func (r *pointReader) breakTie(key []byte, b *branchIndex, id uint64, i int, buf *pageBuffer, wait bool) (int, error) {
	if b.children[i-1].head < b.children[i].head {
		child, err := r.read(b.children[i].page, buf, wait)
		if errors.Is(err, vfs.ErrWouldBlock) {
			return 0, err
		}
		if err == nil && child.n > 0 && bytes.Compare(child.key(0), key) <= 0 {
			return i, nil
		}
	}
	branch, err := r.read(id, buf, wait)
	if err != nil {
		return 0, err
	}
	return min(branch.childFor(key), i), nil
}

// keep makes c, unless it is nil, the index of child i of parent, if there is room for it.
func (r *pointReader) keep(parent *branchIndex, i int, c *branchIndex) {
	if c != nil && r.index.Room.Load() > 0 && parent.adopt(i, c) {
		r.index.Room.Add(-c.size())
		r.indexed.Add(c.size())
	}
}

// read is pager.node, through buf.
func (r *pointReader) read(id uint64, buf *pageBuffer, wait bool) (_ node, err error) {
	page, found := buf.use(r.version, id)
	if found {
		return page.node, nil
	}
	page.node, err = r.readFile(id, page.node.b, wait)
	if err == nil {
		page.version = r.version
	}
	return page.node, err
}

// readFile reads a page into the memory of reuse, if that is large enough.
func (r *pointReader) readFile(id uint64, reuse []byte, wait bool) (node, error) {
	p := r.pages
	n := node{id: id, b: slices.Grow(reuse[:0], int(p.pageSize))[:p.pageSize]}
	at := int64(id) * p.pageSize
	if id < 2 || id >= p.count {
		return n, errUndecided
	}
	err := r.file.Read(n.b, at, wait)
	if length := p.length(&n); err == nil && length > p.pageSize {
		if length > longPage {
			if !wait && mmap.Uncached(p.data[at:at+length]) > 0 {
				return n, vfs.ErrWouldBlock
			}
			return n, errUndecided
		}
		n.b = slices.Grow(n.b, int(length-p.pageSize))[:length]
		err = r.file.Read(n.b[p.pageSize:], at+p.pageSize, wait)
	}
	if errors.Is(err, vfs.ErrWouldBlock) {
		return n, err
	}
	n.decodeHeader()
	if err != nil || p.check(&n) != nil {
		return n, errUndecided
	}
	return n, nil
}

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
		b.children[i] = indexEntry{b.head(key), n.child(i)}
		before = key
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
	head := b.head(key)
	f := 0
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
