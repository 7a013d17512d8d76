package bolt

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// step is a branch page and the element that a search followed.
type step struct {
	node node
	i    int
}

// treePath leads from a root to a leaf.
type treePath struct {
	steps [maxDepth]step
	depth int
	leaf  node
}

// seek finds the leaf under root in which key belongs, and its index there.
func (p *pager) seek(path *treePath, root node, key []byte) (i int, equal bool, err error) {
	path.depth = 0
	p.loadHead(&root)
	for n := root; ; {
		if n.leaf {
			i, equal := n.search(key)
			path.leaf = n
			return i, equal, nil
		}
		if path.depth == maxDepth {
			return 0, false, Corrupt("page %d lies too deep", n.id)
		}
		i := n.childFor(key)
		path.steps[path.depth] = step{n, i}
		path.depth++
		if n, err = p.node(n.child(i)); err != nil {
			return 0, false, err
		}
	}
}

// confirmAbsent checks that damage did not mislead a search that ended at element i of a leaf
// without a match. Each page on the path, and its right sibling, must begin with the key that its
// parent lists (records are never deleted in place), and both neighbouring records must have
// valid checksums.
func (p *pager) confirmAbsent(path *treePath, i int, prefix []byte) error {
	var high []byte
	for d := range path.depth {
		s := &path.steps[d]
		if s.i+1 < s.node.n {
			high = s.node.key(s.i + 1)
			beside, err := p.node(s.node.child(s.i + 1))
			if err == nil {
				err = beside.within(high, nil)
			}
			if err != nil {
				return err
			}
		}
		below := &path.leaf
		if d+1 < path.depth {
			below = &path.steps[d+1].node
		}
		if err := below.within(s.node.key(s.i), high); err != nil {
			return err
		}
	}
	for _, j := range [...]int{i - 1, i} {
		if err := path.leaf.verifyNeighbour(j, prefix); err != nil {
			return err
		}
	}
	return nil
}

// within checks that the page begins with the key first and ends below high.
func (n *node) within(first, high []byte) error {
	if n.n == 0 || first == nil || !bytes.Equal(n.key(0), first) || high != nil && bytes.Compare(n.key(n.n-1), high) >= 0 {
		return Corrupt("page %d does not hold the keys that it is known by", n.id)
	}
	return nil
}

// verifyNeighbour verifies the record at element i, if there is one. The checksum of a long
// value is verified when it is read.
func (n *node) verifyNeighbour(i int, prefix []byte) error {
	const long = 4 << 10
	if i < 0 || i >= n.n {
		return nil
	}
	k := n.key(i)
	value, nested := n.value(i)
	if nested && len(k) == KeySegment || len(value) > long {
		return nil
	}
	_, err := record.Parse(fullKey(prefix, k), value) // also fails if out of bounds
	return err
}

// find returns the stored form of the record under key, unverified and not copied. Its first bytes are loaded.
func (p *pager) find(key []byte, first int) (record []byte, ok bool, err error) {
	stored := key
	var prefix []byte
	root := p.records
	var path treePath
	for {
		segment := stored[:min(len(stored), KeySegment)]
		i, equal, err := p.seek(&path, root, segment)
		if err != nil {
			return nil, false, err
		}
		if !equal {
			return nil, false, p.confirmAbsent(&path, i, prefix)
		}
		value, nested := p.value(&path.leaf, i, first)
		if !nested || len(segment) < KeySegment {
			return value, true, nil
		}
		if root, err = p.bucket(value); err != nil {
			return nil, false, err
		}
		prefix = fullKey(prefix, segment)
		stored = append([]byte{0}, stored[KeySegment:]...)
	}
}

// afterAll sorts after every key of a page.
var afterAll = bytes.Repeat([]byte{0xff}, KeySegment+1)

// lastKey returns a copy of the last key of the records' tree; nil if there is none, or a sign of damage.
func (p *pager) lastKey() []byte {
	var path treePath
	i, _, err := p.seek(&path, p.records, afterAll)
	if err != nil || i == 0 || i < path.leaf.n || !path.leaf.intact(i-1) || p.confirmAbsent(&path, i, nil) != nil {
		return nil
	}
	return bytes.Clone(path.leaf.key(i - 1))
}

// lookup returns the value of a key that must exist in the tree under root.
func (p *pager) lookup(root node, key string) ([]byte, error) {
	var path treePath
	i, ok, err := p.seek(&path, root, []byte(key))
	if !ok {
		return nil, cmp.Or(p.readErr, err, Corrupt("%q is missing", key))
	}
	value, _ := p.value(&path.leaf, i, wholeValue)
	return value, p.readErr
}

// topBucket returns the root of a top-level bucket.
func (p *pager) topBucket(name string) (node, error) {
	top, err := p.node(p.root)
	if err != nil {
		return top, err
	}
	value, err := p.lookup(top, name)
	if err != nil {
		return top, err
	}
	return p.bucket(value)
}

// walker is the state of a walk.
type walker struct {
	pages     *pager
	direction record.Direction
	fn        func(key, value []byte) bool
	few       bool // nothing is read ahead
	done      bool
}

// tree walks the subtree of n, starting at the stored key from. Its keys must be below high.
// prefix is that of the nested bucket; see KeySegment.
func (w *walker) tree(n node, high, prefix []byte, from []byte, depth int) (err error) {
	if depth > maxDepth {
		return Corrupt("page %d lies too deep", n.id)
	}
	segment := from
	var rest []byte
	if len(from) >= KeySegment {
		segment = from[:KeySegment]
		rest = append([]byte{0}, from[KeySegment:]...)
	}
	w.pages.loadHead(&n)
	i, equal := n.search(segment)
	step := 1
	if w.direction == record.Descending {
		step = -1
	}
	switch {
	case step < 0 && len(from) == 0:
		i = n.n - 1
	case !n.leaf && !equal && i > 0, n.leaf && step < 0 && (!equal || rest == nil):
		i--
	}
	for ; i >= 0 && i < n.n && !w.done && err == nil; i += step {
		if n.leaf {
			if !bytes.Equal(n.key(i), segment) {
				rest = nil
			}
			err = w.element(&n, i, prefix, rest, depth)
			continue
		}
		w.pages.loadHead(&n) // the last child may have taken long
		next := high
		if i+1 < n.n {
			next = n.key(i + 1)
		}
		if !w.few {
			w.pages.loader.loadAhead(int64(min(n.child(i), w.pages.count))*w.pages.pageSize, w.pages.pageSize)
		}
		var child node
		if child, err = w.pages.node(n.child(i)); err == nil {
			err = child.within(n.key(i), next)
		}
		if err == nil {
			err = w.tree(child, next, prefix, from, depth+1)
		}
		from = nil
	}
	return err
}

// element visits element i of a leaf: a record, or a nested bucket starting at the key from.
func (w *walker) element(n *node, i int, prefix []byte, from []byte, depth int) error {
	k := n.key(i)
	value, nested := w.pages.value(n, i, wholeValue)
	key := fullKey(prefix, k)
	if !nested || len(k) != KeySegment {
		w.done = !w.fn(key, value)
		return nil
	}
	root, err := w.pages.bucket(value)
	if err != nil {
		return err
	}
	return w.tree(root, nil, key, from, depth+1)
}
