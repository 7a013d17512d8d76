package bolt

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Change puts the stored form of a record under a key that is shorter than KeySegment.
type Change struct{ Key, Stored []byte }

// Appender updates a store's file by writing the changed pages after its end, in one run. bbolt's own update reuses free
// pages, which costs an operation of the disk for each, and in time leaves the file in no order at all.
//
//	old pages | changed leaves, in key order | their branches | meta bucket | empty free list → sync → meta page → sync
//
// Nothing but the older meta page is overwritten. The replaced pages stay unused until the file is rewritten.
type Appender struct {
	Pace    func(n int) // as Writer.Pace
	Hurried func() bool // whether to make several reads at a time
	// Count is called for each change, with the unverified record that it replaces, or nil. An error ends the update.
	Count func(c Change, old []byte) error

	w     *Writer
	pages pager
	root  node          // of the records, with the changes so far
	out   tree          // the pages that replace one page
	items []leafElement // the new content of one leaf
}

// Append updates f through out, another handle of the same file. fn calls a.Put, and returns all values of the bucket
// Meta. No other update may run meanwhile.
//
// f goes on showing the old version, and must be opened again before the next update. After a failure the state on disk
// is unknown, unless the error is record.ErrCorrupt or vfs.IsRetryable says otherwise.
func (f *File) Append(out vfs.File, a *Appender, fn func(r *Reader) (meta map[string][]byte, err error)) error {
	// View begins the transaction that readers share until Close. A later one would reach beyond bbolt's mapping.
	return f.View(func(r *Reader) error {
		size, err := out.Size()
		if err != nil {
			return err
		}
		if err := r.checkNewest(out, size); err != nil {
			return err
		}
		a.w = newWriterAt(out, r.pages.pageSize, r.pages.count)
		a.w.Pace = a.Pace
		defer a.w.release()
		a.pages = pager{file: f.file, pageSize: r.pages.pageSize, count: r.pages.count}
		r.pages.loadHead(&r.pages.records)
		a.root = r.pages.records
		a.root.b = bytes.Clone(a.root.b) // it is used last, when it may have been evicted
		m, err := a.writePages(r, fn)
		if vfs.IsExhausted(err) {
			_ = f.file.Truncate(size)             // it only returns the space
			return &vfs.NotCreatedError{Err: err} // makes a failed sync retryable too: no page is in use yet
		}
		if err != nil {
			return err
		}
		return a.commit(m)
	})
}

// checkNewest checks that the newest transaction in a file is r, and that its bucket Meta can be read.
func (r *Reader) checkNewest(file vfs.File, size int64) error {
	p, err := readPages(file, size)
	if err != nil {
		return err
	}
	if p.root != r.pages.root || p.count != r.pages.count {
		return Corrupt("it has changed while it was open")
	}
	return (&pathChecker{r: r}).meta()
}

// writePages makes all new pages durable, and returns the meta page that leads to them.
func (a *Appender) writePages(r *Reader, fn func(r *Reader) (map[string][]byte, error)) (m metaPage, err error) {
	meta, err := fn(r)
	if err != nil {
		return m, err
	}
	if a.root.id < r.pages.count {
		return m, errors.New("an update without changes")
	}
	w := a.w
	w.buckets = []child{{[]byte(Records), a.root.id}}
	m.txid = uint64(r.tx.ID()) + 1
	m.root = w.finishBuckets(meta)
	m.freeList, _ = w.alloc(freeListFlag, 0, pageHeader)
	m.count = m.freeList + 1
	w.flush()
	if w.err != nil {
		return m, w.err
	}
	return m, w.f.Sync()
}

func (a *Appender) commit(m metaPage) error {
	if err := a.w.replaceMeta(m); err != nil {
		return err
	}
	if err := a.w.f.Sync(); err != nil {
		// Either version may be on disk. Not wrapping err makes the failure permanent.
		return fmt.Errorf("sync the meta page: %v", err) //nolint:errorlint // must not be wrapped
	}
	return nil
}

// changedPage is a page with the changes that belong under it.
type changedPage struct {
	pageRef
	changes []Change
	node    node           // once it is read
	element int            // its index in its parent
	below   []*changedPage // of a branch
	written []child        // the pages that replace it
}

// Put writes changes, whose keys ascend. It holds the branches above them in memory.
func (a *Appender) Put(changes []Change) error {
	root := &changedPage{changes: changes, node: a.root}
	err := a.visit(root)
	if err == nil {
		err = a.descend([]*changedPage{root}, 0)
	}
	if err := cmp.Or(a.pages.readErr, err); err != nil {
		return err
	}
	id := a.w.finish(&tree{levels: [][]child{root.written}})
	a.w.flush()
	if a.w.err != nil {
		return a.w.err
	}
	a.pages.count = uint64(a.w.at / a.pages.pageSize)
	a.root, err = a.pages.node(id)
	return err
}

// appendBatch is how many pages are read before the leaves among them are written.
const appendBatch = 512

// descend replaces all changed pages below some pages of one level, and then the branches among those. So the branches of
// a level lie together, and the next update reads them in few operations.
func (a *Appender) descend(level []*changedPage, depth int) error {
	var below []*changedPage
	for _, p := range level {
		below = append(below, p.below...)
	}
	if len(below) == 0 {
		return nil
	}
	if depth == maxDepth {
		return Corrupt("page %d lies too deep", below[0].id)
	}
	for batch := range slices.Chunk(below, appendBatch) {
		if err := a.read(batch); err != nil {
			return err
		}
		for _, p := range batch {
			if err := a.visitChild(p); err != nil {
				return err
			}
		}
	}
	if err := a.descend(below, depth+1); err != nil {
		return err
	}
	for _, p := range level {
		if !p.node.leaf {
			a.writeBranch(p)
		}
	}
	return nil
}

// runBuffers holds the buffers into which an Appender reads.
var runBuffers = sync.Pool{New: func() any { return new([maxRunBytes]byte) }}

// read sets the nodes of some pages, without checking them.
func (a *Appender) read(batch []*changedPage) error {
	for _, p := range batch {
		if err := a.pages.checkID(p.id); err != nil {
			return err
		}
		p.node = node{id: p.id, b: a.pages.buffer(), rest: &a.pages}
	}
	indexes, ids := fileOrder(len(batch), func(i int) uint64 { return batch[i].id })
	var runs []pageRun
	for done := 0; done < len(ids); {
		n, at, size := a.pages.run(ids[done:])
		runs = append(runs, pageRun{at, size, indexes[done : done+n]})
		done += n
	}
	if !a.Hurried() {
		return a.readRuns(batch, runs)
	}
	var readers errgroup.Group
	for some := range slices.Chunk(runs, len(runs)/readersFor(runs)+1) {
		readers.Go(func() error { return a.readRuns(batch, some) })
	}
	return readers.Wait()
}

// readersFor is how many of the runs are read at a time. The reads of callers queue behind them, so together they are no
// longer than one full run.
func readersFor(runs []pageRun) int {
	var total int64
	for _, run := range runs {
		total += run.size
	}
	return int(min(maxRunBytes*int64(len(runs))/total, updateReads))
}

// pageRun is one read.
type pageRun struct {
	at, size int64
	pages    []int // indexes in the batch
}

func (a *Appender) readRuns(batch []*changedPage, runs []pageRun) error {
	buf := runBuffers.Get().(*[maxRunBytes]byte)
	defer runBuffers.Put(buf)
	var y system.Yielder
	for _, run := range runs {
		if _, err := a.pages.file.ReadAt(buf[:run.size], run.at); err != nil {
			return Corrupt("%d bytes at %d: %w", run.size, run.at, err)
		}
		for _, i := range run.pages {
			n := &batch[i].node
			copy(n.b, buf[int64(n.id)*a.pages.pageSize-run.at:])
			n.decodeHeader()
		}
		y.After(int(run.size))
	}
	return nil
}

// visitChild is visit for a page that has just been read.
func (a *Appender) visitChild(p *changedPage) error {
	if err := a.pages.check(&p.node); err != nil {
		return err
	}
	if err := p.node.within(p.low, p.high); err != nil {
		return err
	}
	err := a.visit(p)
	if p.node.leaf {
		a.pages.recycle(&p.node)
	}
	return err
}

// visit replaces a leaf, or divides the changes of a branch among its children.
func (a *Appender) visit(p *changedPage) error {
	n := &p.node
	if err := n.checkElements(true); err != nil {
		return err
	}
	if n.leaf {
		return a.writeLeaf(p)
	}
	for rest := p.changes; len(rest) > 0; {
		i := n.childFor(rest[0].Key)
		ref := n.ref(i, p.high)
		taken := 1
		for taken < len(rest) && ordered(nil, rest[taken].Key, ref.high, false) {
			taken++
		}
		p.below = append(p.below, &changedPage{pageRef: ref, changes: rest[:taken], element: i})
		rest = rest[taken:]
	}
	return nil
}

// leafElement is a record or a nested bucket.
type leafElement struct {
	flags      uint32
	key, value []byte
}

func (n *node) leafElement(i int) leafElement {
	value, nested := n.value(i)
	if nested {
		return leafElement{bucketFlag, n.key(i), value}
	}
	return leafElement{0, n.key(i), value}
}

// merge sets a.items to the elements of a leaf after its changes. The other records keep their checksums, unverified.
func (a *Appender) merge(n *node, changes []Change) error {
	a.items = a.items[:0]
	i := 0
	for _, c := range changes {
		for ; i < n.n && bytes.Compare(n.key(i), c.Key) < 0; i++ {
			a.items = append(a.items, n.leafElement(i))
		}
		var old leafElement
		if i < n.n && bytes.Equal(n.key(i), c.Key) {
			old = n.leafElement(i)
			i++
		}
		if err := a.Count(c, old.value); err != nil {
			return err
		}
		a.items = append(a.items, leafElement{0, c.Key, c.Stored})
	}
	for ; i < n.n; i++ {
		a.items = append(a.items, n.leafElement(i))
	}
	return nil
}

func (a *Appender) writeLeaf(p *changedPage) error {
	if err := a.merge(&p.node, p.changes); err != nil {
		return err
	}
	size := pageHeader
	for _, e := range a.items {
		size += ElementSize + len(e.key) + len(e.value)
	}
	t := a.begin(size)
	for _, e := range a.items {
		a.w.add(t, e.flags, e.key, e.value)
	}
	if len(t.leaf.sizes) > 0 {
		a.w.endLeaf(t)
	}
	p.written = t.levels[0]
	return a.w.err
}

func (a *Appender) writeBranch(p *changedPage) {
	children := make([]child, 0, p.node.n+len(p.below))
	changed := p.below
	for i := range p.node.n {
		if len(changed) > 0 && changed[0].element == i {
			children = append(children, changed[0].written...)
			changed = changed[1:]
		} else {
			children = append(children, child{p.node.key(i), p.node.child(i)})
		}
	}
	size := pageHeader
	for _, c := range children {
		size += ElementSize + len(c.key)
	}
	t := a.begin(size)
	a.w.branches(t, 0, children)
	p.written = t.levels[0]
}

// begin returns the empty tree that takes the size bytes which replace one page. That page may fill up entirely. If it
// must be split, each part gets room to grow.
func (a *Appender) begin(size int) *tree {
	a.out.levels = a.out.levels[:0]
	a.out.room = a.w.pageSize
	if size > a.w.pageSize {
		a.out.room = min(size*2/3, a.w.pageSize*Fill/16)
	}
	return &a.out
}
