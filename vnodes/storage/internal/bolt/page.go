package bolt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A bbolt file (format version 2) is a row of pages, integers in the machine's
// order. Pages 0 and 1 hold the meta; the valid one with the higher transaction
// id counts. A tree of branch and leaf pages holds a bucket; a leaf element with
// the bucket flag holds another tree's root, or, if that is 0, the tree's only
// page, inline.
//
//	page:           id u64 | flags u16 | count u16 | overflow u32 | elements | keys and values
//	branch element: pos u32 | key length u32 | page id u64
//	leaf element:   flags u32 | pos u32 | key length u32 | value length u32
//	meta:           magic, version, page size, flags u32 | root, sequence, free list, page count, txid, FNV-1a u64
//	bucket:         root u64 | sequence u64 | inline page
//
// pos counts from the element's own first byte to its key, which its value follows.
const (
	magic         = 0xED0CDAED
	formatVersion = 2
	pageHeader    = 16
	metaSize      = 64
	bucketSize    = 16
	branchFlag    = 0x01
	leafFlag      = 0x02
	bucketFlag    = 0x01
	maxDepth      = 64
)

// ElementSize is what a record takes in a page besides its key and stored form.
const ElementSize = 16

// The page sizes that a damaged file is searched for.
const (
	minPageSize = 1 << 10
	maxPageSize = 64 << 10
)

// PageSize is the page size of new files, whatever that of the machine's memory. Readers take it from the file,
// because earlier releases used the machine's.
const PageSize int64 = 4 << 10

// pager is the one reader of bbolt pages: lookups, scans, the check at open, the scrub
// and salvage all decode pages through it. bbolt's own reader trusts its pages, so that one
// flipped bit can make it panic or silently miss records.
//
// An open store reads from mapped memory or through a pointReader, from any number of goroutines.
// All other uses read from a file, page by page, on one goroutine.
type pager struct {
	data    []byte      // the mapped file, or nil
	loader  *loader     // of data
	file    io.ReaderAt // used if data is nil
	readErr error       // the first failure to read overflow pages from file
	spare   [][]byte    // buffers for pages from file

	pageSize int64
	count    uint64 // pages in the file
	root     uint64 // root page of the tree of top-level buckets
	records  node   // root of the records bucket; set for open stores only
}

// metaPage is the content of a meta page.
type metaPage struct {
	pageSize          int64
	root, count, txid uint64
	freeList          uint64 // the page that lists the free ones; beyond count if there is none
}

// hasEmptyFreeList reports whether the file has an intact list of free pages, with none in it.
func (m *metaPage) hasEmptyFreeList(r io.ReaderAt) bool {
	n, err := (&pager{file: r, pageSize: m.pageSize, count: m.count}).page(m.freeList)
	return err == nil && n.storedID() == n.id && n.flags() == freeListFlag && n.n == 0 && n.overflow() == 0
}

// readMetaPage reads the meta page at an offset.
func readMetaPage(r io.ReaderAt, at int64) (metaPage, error) {
	ne := binary.NativeEndian
	b := make([]byte, metaSize)
	if _, err := r.ReadAt(b, at+pageHeader); err != nil {
		return metaPage{}, Corrupt("meta page %d: %w", min(at, 1), err)
	}
	m := metaPage{
		pageSize: int64(ne.Uint32(b[8:])), root: ne.Uint64(b[16:]), freeList: ne.Uint64(b[32:]), count: ne.Uint64(b[40:]), txid: ne.Uint64(b[48:]),
	}
	h := fnv.New64a()
	_, _ = h.Write(b[:56]) // never fails
	if ne.Uint32(b) != magic || ne.Uint32(b[4:]) != formatVersion || ne.Uint64(b[56:]) != h.Sum64() || m.pageSize < minPageSize {
		return metaPage{}, Corrupt("meta page %d is damaged", min(at, 1))
	}
	return m, nil
}

// currentMetaPage returns the newer of the two meta pages. Both must be valid: a damaged one
// may have been the newer, and bbolt would silently go back one transaction. A crash cannot
// tear a meta page, because its content lies in one sector.
func currentMetaPage(r io.ReaderAt) (metaPage, error) {
	first, err := readMetaPage(r, 0)
	if err != nil {
		return first, err
	}
	second, err := readMetaPage(r, first.pageSize)
	if err != nil || second.txid > first.txid {
		return second, err
	}
	return first, nil
}

// readPages returns a reader for a file of size bytes.
func readPages(r io.ReaderAt, size int64) (*pager, error) {
	m, err := currentMetaPage(r)
	if err != nil {
		return nil, err
	}
	if m.count < 4 || m.count > uint64(size/m.pageSize) {
		return nil, Corrupt("%d pages of %d bytes in a file of %d", m.count, m.pageSize, size)
	}
	return &pager{file: r, pageSize: m.pageSize, count: m.count, root: m.root}, nil
}

// node is one page of a tree with its overflow pages, or the inline page of a bucket.
type node struct {
	id   uint64 // 0 if inline
	b    []byte
	rest *pager // if not nil, b is the first page only and overflow is read on demand
	n    int    // number of elements
	leaf bool
}

// page returns page id without validating its header.
func (p *pager) page(id uint64) (node, error) {
	if err := p.checkID(id); err != nil {
		return node{}, err
	}
	n := node{id: id}
	at := int64(id) * p.pageSize
	if p.data != nil {
		p.loader.load(at, pageHeader)
		n.b = p.data[at:]
		n.b = n.b[:p.length(&n)]
		p.loadHead(&n)
	} else {
		n.b = p.buffer()
		n.rest = p
		if _, err := p.file.ReadAt(n.b, at); err != nil {
			return n, Corrupt("page %d: %w", id, err)
		}
	}
	n.decodeHeader()
	return n, nil
}

func (p *pager) checkID(id uint64) error {
	if id < 2 || id >= p.count {
		return Corrupt("page %d is beyond the file's %d pages", id, p.count)
	}
	return nil
}

func (p *pager) buffer() (b []byte) {
	last := len(p.spare) - 1
	if last < 0 {
		return make([]byte, p.pageSize)
	}
	b = p.spare[last]
	p.spare = p.spare[:last]
	return b
}

// recycle takes back the buffer of a page that was read from file.
func (p *pager) recycle(n *node) { p.spare = append(p.spare, n.b) }

// length is the size of n with its overflow pages, as far as they are inside the file.
func (p *pager) length(n *node) int64 {
	return int64(min(1+n.overflow(), p.count-n.id)) * p.pageSize
}

// node returns page id, which must be a branch or a leaf with a consistent header.
func (p *pager) node(id uint64) (node, error) {
	n, err := p.page(id)
	if err != nil {
		return n, err
	}
	return n, p.check(&n)
}

// check validates the header of a page.
func (p *pager) check(n *node) error {
	if n.storedID() != n.id || n.overflow() >= p.count-n.id {
		return Corrupt("page %d has id %d and %d overflow pages", n.id, n.storedID(), n.overflow())
	}
	if err := n.validate(); err != nil || n.overflow() == 0 {
		return err
	}
	// bbolt frees a page with its overflow, so too much of that would have it overwrite others.
	if n.end() < int64(n.overflow())*p.pageSize {
		return Corrupt("page %d has %d overflow pages for %d bytes", n.id, n.overflow(), n.end())
	}
	return nil
}

// end is the offset at which the last element's data ends.
func (n *node) end() int64 {
	if n.n == 0 {
		return pageHeader
	}
	at, size := n.keySpan(n.n - 1)
	if n.leaf {
		at, size, _ = n.valueSpan(n.n - 1)
	}
	return at + size
}

func (n *node) storedID() uint64 { return binary.NativeEndian.Uint64(n.b) }
func (n *node) flags() uint16    { return binary.NativeEndian.Uint16(n.b[8:]) }
func (n *node) overflow() uint64 { return uint64(binary.NativeEndian.Uint32(n.b[12:])) }

// capacity is the number of elements that can be decoded without leaving b.
func (n *node) capacity() int { return (len(n.b) - pageHeader) / ElementSize }

func (n *node) decodeHeader() {
	n.leaf = n.flags() == leafFlag
	n.n = int(binary.NativeEndian.Uint16(n.b[10:]))
}

// validate checks the flags and the element count. The first key directly follows the
// elements, so its offset confirms the count.
func (n *node) validate() error {
	switch {
	case !n.leaf && n.flags() != branchFlag:
		return Corrupt("page %d has flags %#x", n.id, n.flags())
	case n.n == 0 && n.leaf:
		return nil
	case n.n == 0 || n.n > n.capacity():
		return Corrupt("page %d has %d elements", n.id, n.n)
	}
	if at, _ := n.keySpan(0); at != int64(pageHeader+n.n*ElementSize) {
		return Corrupt("page %d has %d elements, but its first key is at %d", n.id, n.n, at)
	}
	return nil
}

// keySpan locates the key of element i in the page.
func (n *node) keySpan(i int) (at, size int64) {
	start := pageHeader + i*ElementSize
	e := n.b[start:]
	if n.leaf {
		e = e[4:]
	}
	return int64(start) + int64(binary.NativeEndian.Uint32(e)), int64(binary.NativeEndian.Uint32(e[4:]))
}

// valueSpan locates the value of element i in a leaf. nested reports that it is a bucket.
func (n *node) valueSpan(i int) (at, size int64, nested bool) {
	e := n.b[pageHeader+i*ElementSize:]
	at, size = n.keySpan(i)
	return at + size, int64(binary.NativeEndian.Uint32(e[12:])), binary.NativeEndian.Uint32(e)&bucketFlag != 0
}

// key returns the key of element i, nil if it is out of bounds.
func (n *node) key(i int) []byte { return n.bytes(n.keySpan(i)) }

// value returns the value of element i of a leaf, nil if it is out of bounds.
func (n *node) value(i int) (value []byte, nested bool) {
	at, size, nested := n.valueSpan(i)
	return n.bytes(at, size), nested
}

// contains reports whether a span is inside the page or its overflow pages.
func (n *node) contains(at, size int64) bool {
	return at+size <= int64(len(n.b)) || n.rest != nil && at+size <= n.rest.length(n)
}

// bytes returns a span of the page, nil if it is out of bounds or unreadable.
func (n *node) bytes(at, size int64) []byte {
	if end := at + size; end <= int64(len(n.b)) {
		return n.b[at:end:end]
	}
	if !n.contains(at, size) {
		return nil
	}
	p := n.rest
	b := make([]byte, size)
	if _, err := p.file.ReadAt(b, int64(n.id)*p.pageSize+at); err != nil {
		p.readErr = cmp.Or(p.readErr, Corrupt("page %d: %w", n.id, err))
		return nil
	}
	return b
}

// child is the page that element i of a branch leads to.
func (n *node) child(i int) uint64 {
	return binary.NativeEndian.Uint64(n.b[pageHeader+i*ElementSize+8:])
}

// search is the first element whose key is at least key.
func (n *node) search(key []byte) (i int, equal bool) {
	low, high := 0, n.n
	for low < high {
		middle := (low + high) / 2
		switch c := bytes.Compare(n.key(middle), key); {
		case c == 0:
			return middle, true
		case c < 0:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, false
}

// childFor is the element of a branch under which key belongs.
func (n *node) childFor(key []byte) int {
	i, equal := n.search(key)
	if !equal && i > 0 {
		i--
	}
	return i
}

// bucket is the root of the tree of a bucket, of which value is what lies under its name.
func (p *pager) bucket(value []byte) (node, error) {
	if len(value) < bucketSize {
		return node{}, Corrupt("a bucket of %d bytes", len(value))
	}
	if root := binary.NativeEndian.Uint64(value); root != 0 {
		return p.node(root)
	}
	if len(value) < bucketSize+pageHeader {
		return node{}, Corrupt("an inline bucket without a page")
	}
	n := node{b: value[bucketSize:]}
	n.decodeHeader()
	return n, n.validate()
}

// Corrupt returns an error about a file's content that wraps record.ErrCorrupt.
func Corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: bbolt file: %w", record.ErrCorrupt, fmt.Errorf(format, args...))
}

// KeySegment is the length from which a key is split, because bbolt limits keys to 32 KiB. The
// first KeySegment bytes name a nested bucket, in which the key is a zero byte followed by the
// rest, split again if necessary. This preserves key order.
const KeySegment = 16 << 10

// fullKey returns the key of the record stored under k in the nested bucket for prefix.
func fullKey(prefix, k []byte) []byte {
	if len(prefix) == 0 {
		return k
	}
	return slices.Concat(prefix, k[min(1, len(k)):])
}
