package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Bucket has the values of a bucket by their keys. They share the memory of the file.
type Bucket map[string][]byte

// Read returns the buckets of a file by their names, or says how it is damaged. It accepts no bucket within another.
//
// Every page must be either in one tree or in the list of free pages. That also finds a flipped pointer which leads to an
// earlier version of the right page, since that version is listed as free.
func Read(file []byte) (map[string]Bucket, error) {
	m, err := newestMeta(file)
	if err != nil {
		return nil, err
	}
	if m.pages < 4 || m.pages > uint64(len(file))/m.pageSize {
		return nil, fmt.Errorf("it has %d bytes, and should have %d pages of %d", len(file), m.pages, m.pageSize)
	}
	r := reader{file: file, pageSize: m.pageSize, used: make([]bool, m.pages)}
	buckets := make(map[string]Bucket)
	err = r.subtree(m.root, nil, nil, bucketFlag, func(name, value []byte) (err error) {
		buckets[string(name)], err = r.bucket(value)
		return err
	})
	if err != nil {
		return nil, err
	}
	if m.freeList == noFreeList {
		return buckets, nil
	}
	if err := r.freePages(m.freeList); err != nil {
		return nil, err
	}
	if i := slices.Index(r.used[2:], false); i >= 0 {
		return nil, fmt.Errorf("page %d is neither in use nor free", i+2)
	}
	return buckets, nil
}

// noFreeList stands for the list's page in a file whose writer has stored none, as tools may.
const noFreeList = math.MaxUint64

type meta struct{ pageSize, root, freeList, pages, transaction uint64 }

// newestMeta returns the newer of the two meta pages. Both must be intact, because a damaged one may have been the newer.
// A crash cannot tear one, since its content lies in one sector.
func newestMeta(file []byte) (meta, error) {
	first, err := readMeta(file, 0, 0)
	if err != nil {
		return first, err
	}
	second, err := readMeta(file, 1, first.pageSize)
	if err != nil || second.transaction > first.transaction {
		return second, err
	}
	return first, nil
}

func readMeta(file []byte, id, at uint64) (meta, error) {
	if at+pageHeader+metaSize > uint64(len(file)) {
		return meta{}, fmt.Errorf("it has only %d bytes", len(file))
	}
	b := file[at+pageHeader:]
	m := meta{
		pageSize: uint64(order.Uint32(b[8:])), root: order.Uint64(b[16:]), freeList: order.Uint64(b[32:]),
		pages: order.Uint64(b[40:]), transaction: order.Uint64(b[48:]),
	}
	intact := order.Uint32(b) == magic && order.Uint32(b[4:]) == version && order.Uint64(b[56:]) == metaChecksum(b)
	if !intact || m.pageSize < 1<<10 {
		return meta{}, fmt.Errorf("its meta page %d is damaged", id)
	}
	return m, nil
}

// reader walks the pages of one file.
type reader struct {
	file     []byte
	pageSize uint64
	used     []bool // by page id
}

// use notes that a page is accounted for. No page passes twice, which also ends a walk in a circle.
func (r *reader) use(id uint64) error {
	if id < 2 || id >= uint64(len(r.used)) || r.used[id] {
		return fmt.Errorf("page %d is used twice, or lies outside the file", id)
	}
	r.used[id] = true
	return nil
}

// page returns a page with its overflow pages.
func (r *reader) page(id uint64) ([]byte, error) {
	if err := r.use(id); err != nil {
		return nil, err
	}
	b := r.file[id*r.pageSize:]
	if order.Uint64(b) != id {
		return nil, fmt.Errorf("page %d has the id %d", id, order.Uint64(b))
	}
	overflow := uint64(order.Uint32(b[12:]))
	for i := range overflow {
		if err := r.use(id + 1 + i); err != nil {
			return nil, err
		}
	}
	return b[:(1+overflow)*r.pageSize], nil
}

func (r *reader) freePages(listID uint64) error {
	page, err := r.page(listID)
	if err != nil {
		return err
	}
	ids, count := page[pageHeader:], uint64(order.Uint16(page[10:]))
	if count == 0xFFFF {
		count = order.Uint64(ids)
		ids = ids[8:]
	}
	if order.Uint16(page[8:]) != freeListPage || count > uint64(len(ids))/8 {
		return errors.New("its list of free pages is damaged")
	}
	for i := range count {
		if err := r.use(order.Uint64(ids[8*i:])); err != nil {
			return err
		}
	}
	return nil
}

// bucket reads the bucket that has value under its name.
func (r *reader) bucket(value []byte) (Bucket, error) {
	if len(value) < bucketSize {
		return nil, fmt.Errorf("a bucket has %d bytes", len(value))
	}
	all := make(Bucket)
	keep := func(key, value []byte) error {
		all[string(key)] = value
		return nil
	}
	if root := order.Uint64(value); root != 0 {
		return all, r.subtree(root, nil, nil, 0, keep)
	}
	return all, r.tree(value[bucketSize:], nil, nil, 0, keep)
}

func (r *reader) subtree(id uint64, low, high []byte, flags uint32, visit func(key, value []byte) error) error {
	page, err := r.page(id)
	if err != nil {
		return err
	}
	if err := r.tree(page, low, high, flags, visit); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

// tree visits the values below a page. All must have the given flags, and keys from low up to high, if that is not nil.
func (r *reader) tree(page, low, high []byte, flags uint32, visit func(key, value []byte) error) error {
	elements, err := elementsOf(page)
	if err != nil {
		return err
	}
	for i, e := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		switch {
		case bytes.Compare(e.key, low) < 0, next != nil && bytes.Compare(e.key, next) >= 0:
			err = fmt.Errorf("element %d is out of order", i)
		case !e.leaf:
			err = r.subtree(e.child, e.key, next, flags, visit)
		case e.flags != flags:
			err = fmt.Errorf("element %d has the flags %#x", i, e.flags)
		default:
			err = visit(e.key, e.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// element is one of a leaf, with flags and a value, or one of a branch, with a child.
type element struct {
	leaf       bool
	key, value []byte
	flags      uint32
	child      uint64
}

// elementsOf decodes a page. bbolt stores the keys and values in a row after the elements, so their positions confirm
// the page's count and the lengths.
func elementsOf(page []byte) ([]element, error) {
	if len(page) < pageHeader {
		return nil, errors.New("a bucket has no page")
	}
	kind, count := order.Uint16(page[8:]), uint64(order.Uint16(page[10:]))
	leaf := kind == leafPage
	end := pageHeader + count*elementSize
	branch := kind == branchPage && count > 0
	if !leaf && !branch || end > uint64(len(page)) {
		return nil, fmt.Errorf("it has the kind %#x and %d elements", kind, count)
	}
	elements := make([]element, count)
	for i := range count {
		start := pageHeader + i*elementSize
		fields := page[start:]
		e := element{leaf: leaf}
		var valueSize uint64
		if leaf {
			e.flags = order.Uint32(fields)
			valueSize = uint64(order.Uint32(fields[12:]))
			fields = fields[4:]
		} else {
			e.child = order.Uint64(fields[8:])
		}
		keyAt := start + uint64(order.Uint32(fields))
		valueAt := keyAt + uint64(order.Uint32(fields[4:]))
		if keyAt != end || valueAt == keyAt || valueAt+valueSize > uint64(len(page)) {
			return nil, fmt.Errorf("element %d is out of place", i)
		}
		end = valueAt + valueSize
		e.key = page[keyAt:valueAt]
		e.value = page[valueAt:end]
		elements[i] = e
	}
	return elements, nil
}
