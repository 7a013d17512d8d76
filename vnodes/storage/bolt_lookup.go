package storage

import (
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// pointReader looks up single records in one version of a file:
//
//	record cache → index of the branch pages → one read of a leaf
//
// It avoids the file's mapping. A page fault stops one of Go's processors until the disk answers,
// cannot be declined, and reads far more than the page.
//
// It decides the common cases only. Long keys, long values, gaps between leaves and all signs of
// damage are left to boltPages.find.
type pointReader struct {
	version uint64 // identifies its records in the cache
	cache   *readCache
	file    *vfs.RandomReader
	pages   *boltPages
	root    *branchIndex
	indexed atomic.Int64 // its part of cache.indexRoom
}

const (
	// A file of fewer than mappedPages pages is searched faster in its mapping.
	mappedPages = 32
	// longPage is the size above which a page with overflow is not worth copying.
	longPage = 16 << 10
)

// pageBuffer holds a page, or a cached record, during a lookup.
type pageBuffer [maxPageSize]byte

var pageBuffers = sync.Pool{New: func() any { return new(pageBuffer) }}

var errUndecided = errors.New("the lookup needs the mapped file")

// newPointReader returns nil if the file is not suited for one.
func newPointReader(p *boltPages, file *os.File, cache *readCache) *pointReader {
	if cache == nil || p.count < mappedPages || p.pageSize > maxPageSize || p.records.leaf || p.records.id == 0 {
		return nil
	}
	root := newBranchIndex(&p.records)
	if root == nil {
		return nil
	}
	return &pointReader{version: rand.Uint64(), cache: cache, file: vfs.NewRandomReader(file), pages: p, root: root}
}

// close gives up the index. No lookup may be running.
func (r *pointReader) close() {
	if r != nil {
		r.cache.indexRoom.Add(r.indexed.Swap(0))
	}
}

// find is boltPages.find, but the result may be in buf. Unless wait is set, it may fail with
// ErrWouldBlock.
func (r *boltReader) find(key []byte, buf *pageBuffer, wait bool) (stored []byte, ok bool, err error) {
	if r.points != nil && len(key) < keySegment {
		if stored, err := r.points.find(key, buf, wait); !errors.Is(err, errUndecided) {
			return stored, stored != nil, err
		}
	}
	return r.pages.find(key)
}

// find returns the stored form of the record under key, nil if there is none.
func (r *pointReader) find(key []byte, buf *pageBuffer, wait bool) ([]byte, error) {
	id := newCacheKey(r.version, key)
	if stored := r.cache.get(id, buf[:0]); stored != nil {
		return stored, nil
	}
	leaf, listed, err := r.leaf(key, buf, wait)
	if err != nil {
		return nil, err
	}
	i, equal := leaf.search(key)
	if !equal {
		// Two intact neighbours in the right leaf prove that nothing lies between them.
		if listed && leaf.intact(i-1) && leaf.intact(i) {
			return nil, nil
		}
		return nil, errUndecided
	}
	stored, _ := leaf.value(i)
	if stored == nil {
		return nil, errUndecided
	}
	r.cache.offer(id, stored)
	return stored, nil
}

// intact reports whether element i of a leaf exists and is a valid record.
func (n *boltNode) intact(i int) bool {
	if i < 0 || i >= n.n {
		return false
	}
	stored, _ := n.value(i)
	_, err := parseRecord(n.key(i), stored)
	return err == nil
}

// leaf reads the leaf in which key belongs. listed reports that it begins as its parent says.
func (r *pointReader) leaf(key []byte, buf *pageBuffer, wait bool) (n boltNode, listed bool, err error) {
	b, id := r.root, r.pages.records.id
	for range boltMaxDepth {
		i, ok := b.search(key)
		if !ok {
			if n, err = r.read(id, buf, wait); err != nil {
				return n, false, err
			}
			i = min(n.childFor(key), i)
		}
		entry, next := b.children[i], b.child(i)
		if next == nil {
			if n, err = r.read(entry.page, buf, wait); err != nil {
				return n, false, err
			}
			if listed = n.n > 0 && b.head(n.key(0)) == entry.head; n.leaf {
				return n, listed, nil
			}
			if next = newBranchIndex(&n); next == nil || !listed {
				break
			}
			if r.cache.indexRoom.Load() > 0 && b.adopt(i, next) {
				r.cache.indexRoom.Add(-next.size())
				r.indexed.Add(next.size())
			}
		}
		b, id = next, entry.page
	}
	return n, false, errUndecided
}

// read is boltPages.node, into buf.
func (r *pointReader) read(id uint64, buf *pageBuffer, wait bool) (boltNode, error) {
	p := r.pages
	n, at := boltNode{id: id, b: buf[:p.pageSize]}, int64(id)*p.pageSize
	if id < 2 || id >= p.count {
		return n, errUndecided
	}
	err := r.file.Read(n.b, at, wait)
	if length := p.length(&n); err == nil && length > p.pageSize {
		if length > longPage {
			return n, errUndecided
		}
		n.b = buf[:length]
		err = r.file.Read(n.b[p.pageSize:], at+p.pageSize, wait)
	}
	if errors.Is(err, ErrWouldBlock) {
		return n, err
	}
	if n.decodeHeader(); err != nil || p.check(&n) != nil {
		return n, errUndecided
	}
	return n, nil
}
