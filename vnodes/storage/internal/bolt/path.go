package bolt

import (
	"bytes"
	"cmp"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/system"
)

// updateReads is how many pages an update reads at a time if it is in a hurry. They may not be in memory.
const updateReads = 16

// UpdateRecords is Update for an fn that swaps the records under keys, which ascend, and sets the state and the tree.
// It first checks the pages that this reads; if hurried, on several goroutines.
func (f *File) UpdateRecords(keys [][]byte, hurried bool, fn func(tx *Tx) error) error {
	if err := f.View(func(r *Reader) error { return (&pathChecker{r: r}).meta() }); err != nil { // also begins the transaction that the readers share
		return err
	}
	each := len(keys) + 1
	if hurried {
		each = len(keys)/updateReads + 1
	}
	var readers errgroup.Group
	for some := range slices.Chunk(keys, each) {
		readers.Go(func() error {
			return f.View(func(r *Reader) error { return (&pathChecker{r: r}).records(some) })
		})
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	return f.Update(fn)
}

// pathChecker checks the pages that bbolt will read for an update. bbolt trusts them: it would
// follow a cycle until the stack overflows, and copy as many bytes as a damaged length says.
type pathChecker struct {
	r       *Reader
	checked [maxDepth]uint64 // the page last checked at each depth; keys in order share most
}

// meta checks the paths to the records bucket and to what an update writes besides records.
func (c *pathChecker) meta() error {
	p := &c.r.pages
	top, err := p.node(p.root)
	if err != nil {
		return err
	}
	meta, err := p.topBucket(Meta)
	if err != nil {
		return err
	}
	return cmp.Or(
		c.path(top, []byte(Records), nil), c.path(top, []byte(Meta), nil),
		c.path(meta, []byte(StateKey), nil), c.path(meta, []byte(TreeKey), nil),
	)
}

// records checks the paths to some records. It also loads their leaves, where bbolt would wait in page faults.
func (c *pathChecker) records(keys [][]byte) error {
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	var y system.Yielder
	for _, key := range keys {
		var loaded *node
		if c.r.points != nil {
			if leaf, _, err := c.r.points.leaf(key[:min(len(key), KeySegment)], &buf.leaf, true); err == nil {
				loaded = &leaf
			}
		}
		if err := c.path(c.r.pages.records, key, loaded); err != nil {
			return err
		}
		y.After(int(c.r.pages.pageSize))
	}
	return nil
}

// path checks the pages from n to key, through the nested buckets of a long one. loaded, if not
// nil, is a copy of a page that may be among them.
func (c *pathChecker) path(n node, key []byte, loaded *node) (err error) {
	for depth := range maxDepth {
		segment := key[:min(len(key), KeySegment)]
		nests := len(segment) == KeySegment
		if nests || n.id == 0 || n.id != c.checked[depth] {
			// A leaf that is out of order misleads to no other page, unless it leads to a bucket.
			if err := n.checkElements(!n.leaf || nests); err != nil {
				return err
			}
			c.checked[depth] = n.id
		}
		if n.leaf {
			i, found := n.search(segment)
			if !found || !nests {
				return nil
			}
			value, _ := n.value(i)
			n, err = c.r.pages.bucket(value)
			key = append([]byte{0}, key[KeySegment:]...)
		} else if id := n.child(n.childFor(segment)); loaded != nil && id == loaded.id {
			n = *loaded
		} else {
			n, err = c.r.pages.node(id)
		}
		if err != nil {
			return err
		}
	}
	return Corrupt("page %d lies too deep", n.id)
}

// checkElements checks that all keys and values lie within the page and, if sorted, that the keys ascend.
func (n *node) checkElements(sorted bool) error {
	var previous []byte
	for i := range n.n {
		key := n.key(i)
		inside := len(key) > 0
		if inside && n.leaf {
			at, size, _ := n.valueSpan(i)
			inside = n.contains(at, size)
		}
		if !inside {
			return Corrupt("element %d of page %d is out of bounds", i, n.id)
		}
		if sorted && bytes.Compare(previous, key) >= 0 {
			return Corrupt("element %d of page %d is out of order", i, n.id)
		}
		previous = key
	}
	return nil
}
