package bolt

// Branches is the index of one version of a file. An append changes none of that version's pages, so the next can take
// it over. Otherwise most lookups in a large file would read a branch before their leaf.
type Branches struct {
	byPage map[uint64]*branchIndex
	count  uint64 // pages in that version
	height int    // indexed levels below the root
	bytes  int64  // its size, at which inheriting stops
}

// Branches returns what lookups have indexed. It returns nothing once the room for indexes is used up, so that the pages
// which are read now can get it.
func (r *Reader) Branches() (b Branches) {
	if r.points != nil && r.points.index.Room.Load() > 0 {
		b = Branches{byPage: map[uint64]*branchIndex{}, count: r.pages.count, bytes: r.points.indexed.Load()}
		b.collect(r.points.root, 1)
	}
	return b
}

func (b *Branches) collect(parent *branchIndex, depth int) {
	for i, entry := range parent.children {
		if c := parent.child(i); c != nil {
			b.byPage[entry.page] = c
			b.height = max(b.height, depth)
			b.collect(c, depth+1)
		}
	}
}

// Inherit fills the index from that of the version before an append. It reads only branches that were just written.
func (r *Reader) Inherit(old Branches) {
	if r.points == nil {
		return
	}
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	r.points.inherit(r.points.root, &old, old.height, buf)
}

// inherit indexes some levels below parent. Lookups may do the same meanwhile.
func (r *pointReader) inherit(parent *branchIndex, old *Branches, levels int, buf *pageBuffer) {
	for i, entry := range parent.children {
		if levels == 0 || r.indexed.Load() >= old.bytes {
			return
		}
		if known := old.byPage[entry.page]; known != nil {
			r.keep(parent, i, known.alone())
		} else if entry.page >= old.count {
			n, err := r.read(entry.page, buf, true)
			if err != nil || n.leaf || parent.head(n.key(0)) != entry.head {
				return // a lookup reports any damage
			}
			r.keep(parent, i, newBranchIndex(&n))
		}
		if c := parent.child(i); c != nil {
			r.inherit(c, old, levels-1, buf)
		}
	}
}

// alone returns a copy of b without the indexes below it.
func (b *branchIndex) alone() *branchIndex {
	c := &branchIndex{children: b.children, fences: b.fences}
	c.prefix = append(c.inline[:0], b.prefix...)
	return c
}
