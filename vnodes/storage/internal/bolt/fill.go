package bolt

import "math/rand/v2"

// SampleFill reads so many runs of so many pages. A run costs one operation of the disk.
const fillRuns, fillRunPages = 32, 8

// SampleFill estimates how full the file's pages are, above 0 and up to 1. That depends on the lengths of the records:
// one of 2,100 bytes leaves half a page empty. Replaced leaves count too, since they are as full as the others. Any page
// that does not begin a leaf counts as full: most of those continue a long value.
func (f *File) SampleFill() (float64, error) {
	m, err := currentMetaPage(f.file)
	if err != nil || m.count < fillRunPages {
		return 1, err
	}
	run := make([]byte, fillRunPages*m.pageSize)
	random := rand.New(rand.NewPCG(m.count, m.txid))
	var empty int64
	for range fillRuns {
		first := random.Uint64N(m.count - fillRunPages + 1)
		if _, err := f.file.ReadAt(run, int64(first)*m.pageSize); err != nil {
			return 1, err
		}
		for i := range int64(fillRunPages) {
			empty += emptyBytes(first+uint64(i), run[i*m.pageSize:][:m.pageSize])
		}
	}
	return 1 - float64(empty)/float64(fillRuns*len(run)), nil
}

// emptyBytes is the room after the last record of the leaf that begins with page; 0 if that is no leaf.
func emptyBytes(id uint64, page []byte) int64 {
	n := node{id: id, b: page}
	n.decodeHeader()
	if n.storedID() != id || !n.leaf || n.n == 0 || n.n > n.capacity() {
		return 0
	}
	at, size, _ := n.valueSpan(n.n - 1)
	pageSize := int64(len(page))
	return (pageSize - (at+size)%pageSize) % pageSize
}
