package bolt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Writer writes a new bbolt file sequentially from sorted records, at about the cost of a
// copy. Leaves are written as records arrive, branches when their tree ends, and the meta pages
// last. page.go describes the format.
type Writer struct {
	Pace func(n int) // if not nil, called after n bytes are written

	f        vfs.File
	pageSize int
	buf      []byte  // pages that are not written yet
	at       int64   // where buf goes
	pushed   int64   // writeback has been started up to this offset
	trees    []*tree // the open bucket and those nested in it
	buckets  []child // name and root of each finished top-level bucket
	err      error   // the first failure; nothing is written after it
}

// tree is the tree of one bucket, being written.
type tree struct {
	name   []byte    // its key in the parent bucket
	leaf   elements  // the current leaf
	levels [][]child // finished pages by level, from the leaves up, with their first keys
	room   int       // bytes to which its pages are filled; by Fill if 0
}

type child struct {
	key []byte
	id  uint64
}

// elements is the elements of a page that is not finished.
type elements struct {
	heads []byte // encoded elements; page fills in their pos
	sizes []int  // of each element's key and value
	data  []byte // keys and values
	first []byte // key
}

const (
	// Fill is the fill factor of pages, in sixteenths. The rest is left for updates in place.
	Fill = 15
	// The buffer is written once it holds bufferBytes bytes. A write has maxWrite at most.
	bufferBytes = 256 << 10
	maxWrite    = bufferBytes * 9 / 8
	// A write waits while more than maxInFlight bytes are on their way to the disk: the log's syncs queue behind them.
	maxInFlight = 1 << 20
	// longValue is the size from which a value is written directly, bypassing the buffer.
	longValue    = 32 << 10
	freeListFlag = 0x10
	metaFlag     = 0x04
	freeListID   = 2
)

// writeBuffers recycles the writers' buffers.
var writeBuffers = sync.Pool{New: func() any { b := make([]byte, 0, maxWrite); return &b }}

// NewWriter returns a writer for the empty file f, which begins with a bucket.
func NewWriter(f vfs.File, bucket string) *Writer { return newWriter(f, bucket, PageSize) }

func newWriter(f vfs.File, bucket string, pageSize int64) *Writer {
	w := newWriterAt(f, pageSize, freeListID+1) // meta pages and the list of free pages come last
	w.begin(bucket)
	return w
}

// newWriterAt returns a writer whose first page gets an id.
func newWriterAt(f vfs.File, pageSize int64, id uint64) *Writer {
	at := int64(id) * pageSize
	return &Writer{f: f, pageSize: int(pageSize), buf: *writeBuffers.Get().(*[]byte), at: at, pushed: at}
}

// release gives up the buffer.
func (w *Writer) release() {
	writeBuffers.Put(new(w.buf[:0]))
	w.buf = nil
}

// Err is the first failure to write.
func (w *Writer) Err() error { return w.err }

// Pushed is the offset up to which writeback has been started.
func (w *Writer) Pushed() int64 { return w.pushed }

// begin ends the current top-level bucket and starts another.
func (w *Writer) begin(bucket string) {
	w.close(0)
	w.open([]byte(bucket))
}

// Put adds a record. Keys must ascend. The slices are copied.
func (w *Writer) Put(key, value []byte) {
	depth := 1 // the bucket is open
	for len(key) >= KeySegment {
		name := key[:KeySegment]
		if depth < len(w.trees) && !bytes.Equal(w.trees[depth].name, name) {
			w.close(depth)
		}
		if depth == len(w.trees) {
			w.open(name)
		}
		key = append([]byte{0}, key[KeySegment:]...)
		depth++
	}
	w.close(depth)
	w.add(w.trees[depth-1], 0, key, value)
}

func (w *Writer) open(name []byte) {
	w.trees = append(w.trees, &tree{name: bytes.Clone(name)})
}

// close ends the trees from depth on, the innermost first.
func (w *Writer) close(depth int) {
	for len(w.trees) > depth {
		last := len(w.trees) - 1
		t := w.trees[last]
		w.trees = w.trees[:last]
		root := w.finish(t)
		if last == 0 {
			w.buckets = append(w.buckets, child{t.name, root})
			return
		}
		w.addBucket(w.trees[last-1], t.name, root)
	}
}

func (w *Writer) addBucket(t *tree, name []byte, root uint64) {
	var bucket [bucketSize]byte
	binary.NativeEndian.PutUint64(bucket[:], root)
	w.add(t, bucketFlag, name, bucket[:])
}

// add adds an element to the current leaf of t.
func (w *Writer) add(t *tree, flags uint32, key, value []byte) {
	long := len(value) >= longValue
	if t.leaf.full(w.room(t), len(key)+len(value)) || long && len(t.leaf.sizes) > 0 {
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
func (w *Writer) addLong(t *tree, flags uint32, key, value []byte) {
	ne := binary.NativeEndian
	size := pageHeader + ElementSize + len(key) + len(value)
	id := w.header(leafFlag, 1, size)
	for _, n := range [...]uint32{flags, ElementSize, uint32(len(key)), uint32(len(value))} {
		w.buf = ne.AppendUint32(w.buf, n)
	}
	w.buf = append(w.buf, key...)
	w.flush()
	w.write(value)
	w.buf = append(w.buf, make([]byte, -size&(w.pageSize-1))...)
	t.child(0, key, id)
}

func (w *Writer) room(t *tree) int { return cmp.Or(t.room, w.pageSize*Fill/16) }

// full reports whether an element of n bytes would make the page too long.
func (e *elements) full(room, n int) bool {
	size := pageHeader + len(e.heads) + len(e.data) + ElementSize + n
	return len(e.sizes) > 0 && size > room
}

func (e *elements) add(head func([]byte) []byte, key, value []byte) {
	if len(e.sizes) == 0 {
		e.first = append(e.first[:0], key...)
	}
	e.heads = head(e.heads)
	e.data = append(append(e.data, key...), value...)
	e.sizes = append(e.sizes, len(key)+len(value))
}

func (e *elements) reset() {
	e.heads = e.heads[:0]
	e.data = e.data[:0]
	e.sizes = e.sizes[:0]
}

// endLeaf writes the current leaf of t.
func (w *Writer) endLeaf(t *tree) {
	id := w.page(leafFlag, &t.leaf, 4)
	t.child(0, t.leaf.first, id)
	t.leaf.reset()
}

func (t *tree) child(level int, key []byte, id uint64) {
	if level == len(t.levels) {
		t.levels = append(t.levels, nil)
	}
	t.levels[level] = append(t.levels[level], child{bytes.Clone(key), id})
}

// finish writes what is left of t and returns its root.
func (w *Writer) finish(t *tree) uint64 {
	if len(t.leaf.sizes) > 0 || len(t.levels) == 0 {
		w.endLeaf(t)
	}
	for level := 0; ; level++ {
		children := t.levels[level]
		if len(children) == 1 {
			return children[0].id
		}
		w.branches(t, level+1, children)
	}
}

// branches writes the pages that lead to children, and adds them to a level of t.
func (w *Writer) branches(t *tree, level int, children []child) {
	page := &t.leaf // empty by now
	for i, c := range children {
		// A branch holds two children at least.
		if len(page.sizes) > 1 && i < len(children)-1 && page.full(w.room(t), len(c.key)) {
			t.child(level, page.first, w.page(branchFlag, page, 0))
			page.reset()
		}
		page.add(func(b []byte) []byte {
			ne := binary.NativeEndian
			b = ne.AppendUint32(b, 0)
			b = ne.AppendUint32(b, uint32(len(c.key)))
			return ne.AppendUint64(b, c.id)
		}, c.key, nil)
	}
	t.child(level, page.first, w.page(branchFlag, page, 0))
	page.reset()
}

// page writes a page and returns its id. offset locates the pos field within an element.
func (w *Writer) page(flags uint16, e *elements, offset int) uint64 {
	pos := len(e.heads) // from the first element to the first key
	for i, n := range e.sizes {
		binary.NativeEndian.PutUint32(e.heads[i*ElementSize+offset:], uint32(pos))
		pos += n - ElementSize
	}
	size := pageHeader + len(e.heads) + len(e.data)
	id, b := w.alloc(flags, len(e.sizes), size)
	n := copy(b, e.heads)
	copy(b[n:], e.data)
	if len(w.buf) >= bufferBytes {
		w.flush()
	}
	return id
}

// alloc appends a page for size bytes, and its overflow, to the buffer, and
// returns what follows its header.
func (w *Writer) alloc(flags uint16, count, size int) (uint64, []byte) {
	start := len(w.buf)
	id := w.header(flags, count, size)
	pages := (size + w.pageSize - 1) / w.pageSize
	w.buf = append(w.buf, make([]byte, pages*w.pageSize-pageHeader)...)
	return id, w.buf[start+pageHeader:]
}

// header appends the header of a page for size bytes to the buffer.
func (w *Writer) header(flags uint16, count, size int) (id uint64) {
	ne := binary.NativeEndian
	id = uint64(w.at+int64(len(w.buf))) / uint64(w.pageSize)
	w.buf = ne.AppendUint64(w.buf, id)
	w.buf = ne.AppendUint16(w.buf, flags)
	w.buf = ne.AppendUint16(w.buf, uint16(count))
	w.buf = ne.AppendUint32(w.buf, uint32((size-1)/w.pageSize)) // overflow pages
	return id
}

func (w *Writer) flush() {
	w.write(w.buf)
	w.buf = w.buf[:0]
}

// write appends b to the file.
func (w *Writer) write(b []byte) {
	for len(b) > 0 {
		part := b[:min(len(b), maxWrite)]
		if w.err == nil {
			_, w.err = w.f.WriteAt(part, w.at)
		}
		w.at += int64(len(part))
		b = b[len(part):]
		w.push(bufferBytes)
	}
}

// push starts writeback of complete pages once least bytes have accumulated. This keeps the final
// sync short, which would otherwise delay the log's syncs.
func (w *Writer) push(least int64) {
	n := w.at&^int64(w.pageSize-1) - w.pushed
	if w.err != nil || n < least {
		return
	}
	w.f.WriteBack(w.pushed, n)
	w.pushed += n
	if w.pushed > maxInFlight {
		w.err = vfs.AwaitWriteBack(w.f, w.pushed-maxInFlight)
	}
	if w.Pace != nil {
		w.Pace(int(n))
	}
}

// finishBuckets adds the bucket Meta, unless meta is nil, and returns the root of the tree that lists all buckets.
func (w *Writer) finishBuckets(meta map[string][]byte) uint64 {
	if meta != nil {
		w.begin(Meta)
	}
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		w.Put([]byte(key), addChecksum(key, meta[key]))
	}
	w.close(0)
	slices.SortFunc(w.buckets, func(a, b child) int { return bytes.Compare(a.key, b.key) })
	var top tree
	for _, b := range w.buckets {
		w.addBucket(&top, b.key, b.id)
	}
	return w.finish(&top)
}

// Finish adds the bucket Meta, unless meta is nil, writes what is left and makes the file durable.
func (w *Writer) Finish(meta map[string][]byte) error {
	root := w.finishBuckets(meta)
	w.flush()
	w.push(1)
	pages := uint64(w.at) / uint64(w.pageSize)
	w.at = 0
	for txid := range uint64(2) {
		w.meta(metaPage{root: root, freeList: freeListID, count: pages, txid: txid})
	}
	w.alloc(freeListFlag, 0, pageHeader)
	w.flush()
	w.release()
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
func commitEmptyFreeList(f vfs.File, m metaPage) error {
	w := Writer{f: f, pageSize: int(m.pageSize), at: int64(m.count) * m.pageSize}
	m.freeList, _ = w.alloc(freeListFlag, 0, pageHeader)
	if _, err := f.WriteAt(w.buf, w.at); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	m.count++
	m.txid++
	return w.replaceMeta(m)
}

// replaceMeta writes m over the older meta page. All pages that it leads to must be durable.
func (w *Writer) replaceMeta(m metaPage) error {
	w.buf = w.buf[:0]
	w.at = int64(m.txid%2) * int64(w.pageSize)
	w.meta(m)
	_, err := w.f.WriteAt(w.buf, w.at)
	return err
}

// meta appends the meta page of a transaction to the buffer.
func (w *Writer) meta(tx metaPage) {
	_, b := w.alloc(metaFlag, 0, pageHeader+metaSize)
	m := binary.NativeEndian.AppendUint32(b[:0], magic)
	for _, v := range [...]uint32{formatVersion, uint32(w.pageSize), 0} {
		m = binary.NativeEndian.AppendUint32(m, v)
	}
	for _, v := range [...]uint64{tx.root, 0, tx.freeList, tx.count, tx.txid} {
		m = binary.NativeEndian.AppendUint64(m, v)
	}
	h := fnv.New64a()
	_, _ = h.Write(m) // never fails
	binary.NativeEndian.AppendUint64(m, h.Sum64())
}
