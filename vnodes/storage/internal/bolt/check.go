package bolt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// Check walks all trees of a file and reports, wrapping record.ErrCorrupt, anything that would
// mislead bbolt: bad page headers, pages used twice, elements out of bounds or out of order.
// In a store's file it also compares the number of records with the stored state.
//
// If verified is not nil, the checksums of the records and of the hash tree are checked too, and
// it is called for each record. Otherwise long values are not read.
func Check(r io.ReaderAt, size int64, verified func()) error {
	c := checker{verified: verified}
	if err := c.file(r, size); err != nil || c.state == nil {
		return err
	}
	state, err := verifyChecksum(StateKey, c.state)
	switch {
	case err != nil:
		return err
	case len(state) < 8:
		return Corrupt("state of %d bytes", len(state))
	case binary.BigEndian.Uint64(state) != c.records:
		return Corrupt("it holds %d records of %d", c.records, binary.BigEndian.Uint64(state))
	}
	return nil
}

// Commit identifies the newest transaction of a file, or is 0 if that cannot be read. Check takes no lock, so what it
// finds proves nothing if Commit changes meanwhile.
func Commit(r io.ReaderAt) uint64 {
	m, err := currentMetaPage(r)
	if err != nil {
		return 0
	}
	return m.txid + 1
}

// checkAllButRecords is Check for the few pages of a store's file that bbolt itself reads: all but those
// below the root of the records.
func checkAllButRecords(r io.ReaderAt, size int64) error {
	c := checker{shallow: true}
	return c.file(r, size)
}

type checker struct {
	shallow  bool // skips the records
	pages    *pager
	reader   readAhead
	verified func()
	used     []bool // by page id
	records  uint64
	state    []byte // the value under StateKey, nil until it is found
}

// bucketScope says which bucket a tree belongs to.
type bucketScope struct {
	top    string // the top-level bucket; empty in the tree that lists those
	prefix []byte // the key prefix that the nested buckets stand for; see KeySegment
}

func (c *checker) file(r io.ReaderAt, size int64) (err error) {
	c.reader.r = r
	if c.pages, err = readPages(&c.reader, size); err != nil {
		return err
	}
	c.used = make([]bool, c.pages.count)
	root, err := c.pages.node(c.pages.root)
	if err == nil {
		err = c.tree(root, bucketScope{}, 0)
	}
	return cmp.Or(c.pages.readErr, err)
}

// tree checks the tree of a bucket.
func (c *checker) tree(root node, in bucketScope, depth int) error {
	children, err := c.page(&root, pageRef{}, in, depth)
	if err != nil {
		return err
	}
	return c.subtrees(children, in, depth+1)
}

// checkedBranches is how many branches are held in memory while the pages below them are checked.
const checkedBranches = 512

// subtrees checks pages of one level, which are in key order, and all below them.
func (c *checker) subtrees(refs []pageRef, in bucketScope, depth int) error {
	together := checkedBranches
	if len(refs) > together {
		first, err := c.pages.node(refs[0].id)
		if err != nil {
			return err
		}
		if first.leaf {
			together = len(refs)
		}
	}
	for some := range slices.Chunk(refs, together) {
		children, err := c.level(some, in, depth)
		if err == nil {
			err = c.subtrees(children, in, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// level checks some pages and returns their children, in key order. It reads them in the order in which they lie in the
// file, so that one which updates have shuffled takes few more reads than a new one.
func (c *checker) level(refs []pageRef, in bucketScope, depth int) ([]pageRef, error) {
	children := make([][]pageRef, len(refs))
	indexes, ids := fileOrder(len(refs), func(i int) uint64 { return refs[i].id })
	for done, i := range indexes {
		if !c.reader.holds(int64(ids[done])*c.pages.pageSize, c.pages.pageSize) {
			if n, at, size := c.pages.run(ids[done:]); n > 1 {
				c.reader.load(at, int(size))
			}
		}
		n, err := c.pages.node(ids[done])
		if err == nil {
			children[i], err = c.page(&n, refs[i], in, depth)
		}
		if err != nil {
			return nil, err
		}
		if n.leaf {
			c.pages.recycle(&n)
		}
	}
	return slices.Concat(children...), nil
}

// page checks n. It returns the children of a branch, which share its memory.
func (c *checker) page(n *node, ref pageRef, in bucketScope, depth int) (children []pageRef, err error) {
	if depth > maxDepth {
		return nil, Corrupt("page %d lies too deep", n.id)
	}
	for id := n.id; id != 0 && id <= n.id+n.overflow(); id++ {
		if c.used[id] {
			return nil, Corrupt("page %d is used twice", id)
		}
		c.used[id] = true
	}
	if !n.leaf {
		children = make([]pageRef, n.n)
	}
	low := ref.low
	for i := range n.n {
		key := n.key(i)
		if len(key) == 0 || !ordered(low, key, ref.high, i > 0) {
			return nil, Corrupt("element %d of page %d is out of order", i, n.id)
		}
		low = key
		if !n.leaf {
			children[i] = n.ref(i, ref.high)
		} else if err := c.element(n, i, key, in, depth); err != nil {
			return nil, err
		}
	}
	return children, nil
}

// element checks element i of a leaf.
func (c *checker) element(n *node, i int, key []byte, in bucketScope, depth int) error {
	at, size, nested := n.valueSpan(i)
	switch {
	case !n.contains(at, size):
		return Corrupt("value %d of page %d is out of bounds", i, n.id)
	case nested:
		root, err := c.pages.bucket(n.bytes(at, size))
		if err != nil || c.shallow && in.top == "" && string(key) == Records {
			return err
		}
		if in.top == "" {
			in.top = string(key)
		} else {
			in.prefix = fullKey(in.prefix, key)
		}
		return c.tree(root, in, depth+1)
	case in.top == Records:
		c.records++
		if c.verified == nil {
			return nil
		}
		c.verified()
		if err := record.Verify(fullKey(in.prefix, key), size, func(from, length int64) []byte { return n.bytes(at+from, length) }); err != nil {
			return fmt.Errorf("page %d: %w", n.id, err)
		}
	case in.top == Meta && string(key) == StateKey:
		c.state = bytes.Clone(n.bytes(at, size))
	case in.top == Meta && string(key) == TreeKey && c.verified != nil:
		_, err := verifyChecksum(TreeKey, n.bytes(at, size))
		return err
	}
	return nil
}

// ordered reports whether low <= key < high, with low < key if strict.
func ordered(low, key, high []byte, strict bool) bool {
	cmp := bytes.Compare(low, key)
	return (cmp < 0 || cmp == 0 && !strict) && (high == nil || bytes.Compare(key, high) < 0)
}

// readAhead serves consecutive short reads from one long one.
type readAhead struct {
	r       io.ReaderAt
	window  []byte
	at, end int64 // where the window begins, and where the last read has ended
	run     int   // bytes that were read consecutively
}

const readAheadBytes = 128 << 10

func (a *readAhead) ReadAt(b []byte, at int64) (int, error) {
	if at != a.end {
		a.run = 0
	}
	a.end = at + int64(len(b))
	a.run += len(b)
	if a.holds(at, int64(len(b))) {
		return copy(b, a.window[at-a.at:]), nil
	}
	size := min(a.run, readAheadBytes) // little is wasted where the pages are scattered
	if size <= len(b) {
		return a.r.ReadAt(b, at)
	}
	a.load(at, size)
	if len(a.window) < len(b) {
		return a.r.ReadAt(b, at)
	}
	return copy(b, a.window), nil
}

func (a *readAhead) holds(at, size int64) bool {
	return at >= a.at && at+size <= a.at+int64(len(a.window))
}

// load reads a span into the window, as far as it can. An error may concern bytes that nobody will ask for.
func (a *readAhead) load(at int64, size int) {
	a.window = slices.Grow(a.window[:0], size)[:size]
	n, _ := a.r.ReadAt(a.window, at)
	a.window = a.window[:n]
	a.at = at
}

// maxSalvaged is the length of the longest value that is taken from a damaged
// file; a longer one comes from another replica.
const maxSalvaged = 16 << 20

// Found is a salvaged record.
type Found struct {
	Key    []byte
	Record vnodes.Record
}

// Salvage reads all leaf pages of a damaged file, including freed ones, and calls take with the records of each whose
// checksums match. A file that is missing has none.
func Salvage(path string, take func([]Found) error) (err error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	p := salvagePages(f, info.Size())
	for id := range p.count {
		n, err := p.page(id)
		if err != nil || !n.leaf {
			continue // a bad sector costs only its page
		}
		if found := n.salvage(); len(found) > 0 {
			if err := take(found); err != nil {
				return err
			}
		}
	}
	return nil
}

// salvagePages returns a reader for a file whose meta pages may be damaged. Without them,
// the page size is the one at which a page near the start holds its own id.
func salvagePages(r io.ReaderAt, size int64) *pager {
	sized := func(pageSize int64) *pager {
		return &pager{file: r, pageSize: pageSize, count: uint64(size / pageSize)}
	}
	if m, err := readMetaPage(r, 0); err == nil {
		return sized(m.pageSize)
	}
	for id := range uint64(256) {
		for pageSize := int64(minPageSize); pageSize <= maxPageSize; pageSize *= 2 {
			if _, err := sized(pageSize).node(id); err == nil {
				return sized(pageSize)
			}
		}
	}
	return sized(PageSize)
}

// salvage returns the records of a leaf whose checksums match.
func (n *node) salvage() (found []Found) {
	for i := range min(n.n, n.capacity()) {
		_, keySize := n.keySpan(i)
		at, size, nested := n.valueSpan(i)
		if nested || keySize == 0 || keySize > KeySegment || size > maxSalvaged {
			continue
		}
		key := n.key(i)
		if k := string(key); k == IdentityKey || k == StateKey || k == TreeKey {
			continue // meta values have the same kind of checksum as records
		}
		if r, err := record.Parse(key, n.bytes(at, size)); err == nil {
			found = append(found, Found{key, r})
		}
	}
	return found
}
