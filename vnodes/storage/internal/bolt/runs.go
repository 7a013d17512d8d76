package bolt

import (
	"cmp"
	"slices"
)

// A cloud volume counts a read of up to 256 KiB as one operation, and transfers about 40 kB for each operation that it
// allows. So pages that lie near each other are read together, with the gaps between them.
const (
	maxRunBytes = 256 << 10
	maxGapBytes = 24 << 10
)

// pageRef is a page as its parent lists it.
type pageRef struct {
	id        uint64
	low, high []byte // its keys are in [low, high); nil is no bound
}

// ref returns the reference in element i of a branch whose own keys are below high.
func (n *node) ref(i int, high []byte) pageRef {
	if i+1 < n.n {
		high = n.key(i + 1)
	}
	return pageRef{n.child(i), n.key(i), high}
}

// run returns how many of the pages, whose ids ascend, the next read should take, and where they lie in the file.
// If the first page is beyond the file, it returns that one, with a size of 0.
func (p *pager) run(ids []uint64) (n int, at, size int64) {
	first := ids[0]
	if first >= p.count {
		return 1, 0, 0
	}
	end := min(first+uint64(maxRunBytes/p.pageSize), p.count)
	step := 1 + uint64(maxGapBytes/p.pageSize)
	n = 1
	for n < len(ids) && ids[n] < end && ids[n]-ids[n-1] <= step {
		n++
	}
	return n, int64(first) * p.pageSize, int64(ids[n-1]-first+1) * p.pageSize
}

// fileOrder sorts n pages by their ids. It returns their indexes and their ids in that order.
func fileOrder(n int, id func(i int) uint64) (indexes []int, ids []uint64) {
	indexes = make([]int, n)
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Compare(id(a), id(b)) })
	ids = make([]uint64, n)
	for at, i := range indexes {
		ids[at] = id(i)
	}
	return indexes, ids
}
