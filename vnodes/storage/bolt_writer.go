package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// boltWriter writes a new bbolt file sequentially from sorted records, at about the cost of a
// copy. Leaves are written as records arrive, branches when their tree ends, and the meta pages
// last. bolt_page.go describes the format.
type boltWriter struct {
	f        vfs.File
	pace     func(n int) // if not nil, called after n bytes are written
	pageSize int
	buf      []byte      // pages that are not written yet
	at       int64       // where buf goes
	pushed   int64       // writeback has been started up to this offset
	trees    []*boltTree // the open bucket and those nested in it
	buckets  []boltChild // name and root of each finished top-level bucket
	err      error       // the first failure; nothing is written after it
}

// boltTree is the tree of one bucket, being written.
type boltTree struct {
	name   []byte        // its key in the parent bucket
	leaf   boltElements  // the current leaf
	levels [][]boltChild // finished pages by level, from the leaves up, with their first keys
}

type boltChild struct {
	key []byte
	id  uint64
}

// boltElements is the elements of a page that is not finished.
type boltElements struct {
	heads []byte // encoded elements; page fills in their pos
	sizes []int  // of each element's key and value
	data  []byte // keys and values
	first []byte // key
}

const (
	// boltFill is the fill factor of pages, in sixteenths. The rest is left for updates in place.
	boltFill = 15
	// The buffer is written once it holds boltBuffer bytes. A write has boltWrite at most.
	boltBuffer = 256 << 10
	boltWrite  = boltBuffer * 9 / 8
	// boltLong is the size from which a value is written directly, bypassing the buffer.
	boltLong       = 32 << 10
	boltFreePage   = 0x10
	boltMetaPage   = 0x04
	boltFreeListID = 2
)

// boltBuffers recycles the writers' buffers.
var boltBuffers = sync.Pool{New: func() any { b := make([]byte, 0, boltWrite); return &b }}

// newBoltWriter returns a writer for the empty file f.
func newBoltWriter(f vfs.File, pageSize int64) *boltWriter {
	w := &boltWriter{f: f, pageSize: int(pageSize), buf: *boltBuffers.Get().(*[]byte)}
	w.at = int64(3 * w.pageSize) // meta pages and the list of free pages come last
	w.pushed = w.at
	return w
}

// begin ends the current top-level bucket and starts another.
func (w *boltWriter) begin(bucket string) {
	w.close(0)
	w.open([]byte(bucket))
}

// put adds a record. Keys must ascend. The slices are copied.
func (w *boltWriter) put(key, value []byte) {
	depth := 1 // the bucket is open
	for len(key) >= keySegment {
		name := key[:keySegment]
		if depth < len(w.trees) && !bytes.Equal(w.trees[depth].name, name) {
			w.close(depth)
		}
		if depth == len(w.trees) {
			w.open(name)
		}
		key = append([]byte{0}, key[keySegment:]...)
		depth++
	}
	w.close(depth)
	w.add(w.trees[depth-1], 0, key, value)
}

func (w *boltWriter) open(name []byte) {
	w.trees = append(w.trees, &boltTree{name: bytes.Clone(name)})
}

// close ends the trees from depth on, the innermost first.
func (w *boltWriter) close(depth int) {
	for len(w.trees) > depth {
		last := len(w.trees) - 1
		t := w.trees[last]
		w.trees = w.trees[:last]
		root := w.finish(t)
		if last == 0 {
			w.buckets = append(w.buckets, boltChild{t.name, root})
			return
		}
		w.addBucket(w.trees[last-1], t.name, root)
	}
}

func (w *boltWriter) addBucket(t *boltTree, name []byte, root uint64) {
	var bucket [boltBucket]byte
	binary.NativeEndian.PutUint64(bucket[:], root)
	w.add(t, boltBucketFlag, name, bucket[:])
}

// add adds an element to the current leaf of t.
func (w *boltWriter) add(t *boltTree, flags uint32, key, value []byte) {
	long := len(value) >= boltLong
	if t.leaf.full(w.pageSize, len(key)+len(value)) || long && len(t.leaf.sizes) > 0 {
		w.endLeaf(t)
	}
	if long {
		w.addLong(t, flags, key, value)
		return
	}
	t.leaf.add(func(b []byte) []byte {
		ne := binary.NativeEndian
		b = ne.AppendUint32(b, flags)
		b = ne.AppendUint32(b, 0)
		b = ne.AppendUint32(b, uint32(len(key)))
		return ne.AppendUint32(b, uint32(len(value)))
	}, key, value)
}

// addLong writes a leaf of one element.
func (w *boltWriter) addLong(t *boltTree, flags uint32, key, value []byte) {
	ne := binary.NativeEndian
	size := boltPageHeader + boltElement + len(key) + len(value)
	id := w.header(boltLeafPage, 1, size)
	for _, n := range [...]uint32{flags, boltElement, uint32(len(key)), uint32(len(value))} {
		w.buf = ne.AppendUint32(w.buf, n)
	}
	w.buf = append(w.buf, key...)
	w.flush()
	w.write(value)
	w.buf = append(w.buf, make([]byte, -size&(w.pageSize-1))...)
	t.child(0, key, id)
}

// full reports whether an element of n bytes would make the page too long.
func (e *boltElements) full(pageSize, n int) bool {
	size := boltPageHeader + len(e.heads) + len(e.data) + boltElement + n
	return len(e.sizes) > 0 && size > pageSize*boltFill/16
}

func (e *boltElements) add(head func([]byte) []byte, key, value []byte) {
	if len(e.sizes) == 0 {
		e.first = append(e.first[:0], key...)
	}
	e.heads = head(e.heads)
	e.data = append(append(e.data, key...), value...)
	e.sizes = append(e.sizes, len(key)+len(value))
}

func (e *boltElements) reset() { e.heads, e.data, e.sizes = e.heads[:0], e.data[:0], e.sizes[:0] }

// endLeaf writes the current leaf of t.
func (w *boltWriter) endLeaf(t *boltTree) {
	id := w.page(boltLeafPage, &t.leaf, 4)
	t.child(0, t.leaf.first, id)
	t.leaf.reset()
}

func (t *boltTree) child(level int, key []byte, id uint64) {
	if level == len(t.levels) {
		t.levels = append(t.levels, nil)
	}
	t.levels[level] = append(t.levels[level], boltChild{bytes.Clone(key), id})
}

// finish writes what is left of t and returns its root.
func (w *boltWriter) finish(t *boltTree) uint64 {
	if len(t.leaf.sizes) > 0 || len(t.levels) == 0 {
		w.endLeaf(t)
	}
	for level := 0; ; level++ {
		children := t.levels[level]
		if len(children) == 1 {
			return children[0].id
		}
		var page boltElements
		for i, c := range children {
			// A branch holds two children at least.
			if len(page.sizes) > 1 && i < len(children)-1 && page.full(w.pageSize, len(c.key)) {
				t.child(level+1, page.first, w.page(boltBranchPage, &page, 0))
				page.reset()
			}
			page.add(func(b []byte) []byte {
				ne := binary.NativeEndian
				b = ne.AppendUint32(b, 0)
				b = ne.AppendUint32(b, uint32(len(c.key)))
				return ne.AppendUint64(b, c.id)
			}, c.key, nil)
		}
		t.child(level+1, page.first, w.page(boltBranchPage, &page, 0))
	}
}

// page writes a page and returns its id. offset locates the pos field within an element.
func (w *boltWriter) page(flags uint16, e *boltElements, offset int) uint64 {
	pos := len(e.heads) // from the first element to the first key
	for i, n := range e.sizes {
		binary.NativeEndian.PutUint32(e.heads[i*boltElement+offset:], uint32(pos))
		pos += n - boltElement
	}
	size := boltPageHeader + len(e.heads) + len(e.data)
	id, b := w.alloc(flags, len(e.sizes), size)
	n := copy(b, e.heads)
	copy(b[n:], e.data)
	if len(w.buf) >= boltBuffer {
		w.flush()
	}
	return id
}

// alloc appends a page for size bytes, and its overflow, to the buffer, and
// returns what follows its header.
func (w *boltWriter) alloc(flags uint16, count, size int) (uint64, []byte) {
	start := len(w.buf)
	id := w.header(flags, count, size)
	pages := (size + w.pageSize - 1) / w.pageSize
	w.buf = append(w.buf, make([]byte, pages*w.pageSize-boltPageHeader)...)
	return id, w.buf[start+boltPageHeader:]
}

// header appends the header of a page for size bytes to the buffer.
func (w *boltWriter) header(flags uint16, count, size int) (id uint64) {
	ne := binary.NativeEndian
	id = uint64(w.at+int64(len(w.buf))) / uint64(w.pageSize)
	w.buf = ne.AppendUint64(w.buf, id)
	w.buf = ne.AppendUint16(w.buf, flags)
	w.buf = ne.AppendUint16(w.buf, uint16(count))
	w.buf = ne.AppendUint32(w.buf, uint32((size-1)/w.pageSize)) // overflow pages
	return id
}

func (w *boltWriter) flush() {
	w.write(w.buf)
	w.buf = w.buf[:0]
}

// write appends b to the file.
func (w *boltWriter) write(b []byte) {
	for len(b) > 0 {
		part := b[:min(len(b), boltWrite)]
		if w.err == nil {
			_, w.err = w.f.WriteAt(part, w.at)
		}
		w.at += int64(len(part))
		b = b[len(part):]
		w.push(boltBuffer)
	}
}

// push starts writeback of complete pages once least bytes have accumulated. This keeps the final
// sync short, which would otherwise delay the log's syncs.
func (w *boltWriter) push(least int64) {
	n := w.at&^int64(w.pageSize-1) - w.pushed
	if w.err != nil || n < least {
		return
	}
	w.f.WriteBack(w.pushed, n)
	w.pushed += n
	if w.pace != nil {
		w.pace(int(n))
	}
}

// finishFile writes what is left and makes the file durable.
func (w *boltWriter) finishFile() error {
	w.close(0)
	slices.SortFunc(w.buckets, func(a, b boltChild) int { return bytes.Compare(a.key, b.key) })
	var top boltTree
	for _, b := range w.buckets {
		w.addBucket(&top, b.key, b.id)
	}
	root := w.finish(&top)
	w.flush()
	w.push(1)
	pages := uint64(w.at) / uint64(w.pageSize)
	w.at = 0
	for txid := range uint64(2) {
		w.meta(boltMeta{root: root, freeList: boltFreeListID, count: pages, txid: txid})
	}
	w.alloc(boltFreePage, 0, boltPageHeader)
	w.flush()
	buf := w.buf
	boltBuffers.Put(&buf)
	w.buf = nil
	if w.err == nil {
		w.err = w.f.Sync()
	}
	if w.err != nil {
		return fmt.Errorf("write a bbolt file: %w", w.err)
	}
	return nil
}

// commitEmptyFreeList appends an empty list of free pages to a file whose newest transaction is m, and
// commits it. A crash may undo that, until bbolt's next commit has synced the file.
func commitEmptyFreeList(f vfs.File, m boltMeta) error {
	w := boltWriter{f: f, pageSize: int(m.pageSize), at: int64(m.count) * m.pageSize}
	m.freeList, _ = w.alloc(boltFreePage, 0, boltPageHeader)
	if _, err := f.WriteAt(w.buf, w.at); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	m.count, m.txid = m.count+1, m.txid+1
	w.buf, w.at = nil, int64(m.txid%2)*m.pageSize
	w.meta(m)
	_, err := f.WriteAt(w.buf, w.at)
	return err
}

// meta appends the meta page of a transaction to the buffer.
func (w *boltWriter) meta(tx boltMeta) {
	_, b := w.alloc(boltMetaPage, 0, boltPageHeader+boltMetaSize)
	m := binary.NativeEndian.AppendUint32(b[:0], boltMagic)
	for _, v := range [...]uint32{boltVersion, uint32(w.pageSize), 0} {
		m = binary.NativeEndian.AppendUint32(m, v)
	}
	for _, v := range [...]uint64{tx.root, 0, tx.freeList, tx.count, tx.txid} {
		m = binary.NativeEndian.AppendUint64(m, v)
	}
	h := fnv.New64a()
	_, _ = h.Write(m) // never fails
	binary.NativeEndian.AppendUint64(m, h.Sum64())
}
