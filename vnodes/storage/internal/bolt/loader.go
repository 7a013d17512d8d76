package bolt

import (
	"math"
	"os"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
)

// loader has the readers of a mapped file wait for the disk in a system call, and not in a page fault. Go cannot see a
// fault: the goroutine keeps its processor, and the next garbage collection stops the whole process until the disk
// answers. On a busy volume that looks like a dead node.
//
// A page counts as loaded until the next Index.Tick, because the kernel may evict it. A nil loader does nothing.
type loader struct {
	data   []byte
	ticks  *atomic.Uint32
	loaded []atomic.Uint32 // by block: the tick of its last load, above a bit for each loaded part
}

const (
	blockBytes = 64 << 10 // what Linux maps at one fault; a multiple of every page size
	blockParts = 16
	partBytes  = blockBytes / blockParts
)

func newLoader(data []byte, index *Index) *loader {
	if index == nil {
		return nil
	}
	return &loader{data: data, ticks: &index.ticks, loaded: make([]atomic.Uint32, len(data)/blockBytes+1)}
}

// load makes a span of the file present, and reads nothing else. The kernel takes only whole pages of memory.
func (l *loader) load(at, size int64) { l.loadUnits(at, size, int64(os.Getpagesize()), mmap.LoadOnly) }

// loadAhead is load for a reader that will need what follows too.
func (l *loader) loadAhead(at, size int64) { l.loadUnits(at, size, blockBytes, mmap.Load) }

// loadUnits widens a span to whole units, which are a power of two, and calls load with the parts that may be missing.
func (l *loader) loadUnits(at, size, unit int64, load func([]byte)) {
	if l == nil {
		return
	}
	tick := l.ticks.Load() << blockParts
	end := min((at+size+unit-1)&^(unit-1), int64(len(l.data)))
	for from := at &^ (unit - 1); from < end; {
		block := from / blockBytes
		to := min((block+1)*blockBytes, end)
		parts := uint32(1)<<((to-from+partBytes-1)/partBytes) - 1
		wanted := parts << (from % blockBytes / partBytes)
		state := l.loaded[block].Load()
		if state>>blockParts != tick>>blockParts {
			state = tick
		}
		if state&wanted != wanted {
			load(l.data[from:to])
			l.loaded[block].Store(state | wanted) // a lost update costs one more call
		}
		from = to
	}
}

// loadHead makes n present, apart from the end of a long value, which may not be needed.
func (p *pager) loadHead(n *node) {
	p.loader.load(int64(n.id)*p.pageSize, min(int64(len(n.b)), blockBytes))
}

// wholeValue is more bytes than any value has.
const wholeValue = math.MaxInt

// value is node.value for a caller that will read its first bytes. loadHead has been called.
func (p *pager) value(n *node, i, first int) (value []byte, nested bool) {
	value, nested = n.value(i)
	if len(n.b) <= blockBytes {
		return value, nested
	}
	at, _, _ := n.valueSpan(i)
	at += int64(n.id) * p.pageSize
	if first < len(value) {
		p.loader.load(at, int64(first))
	} else {
		p.loader.loadAhead(at, int64(len(value)))
	}
	return value, nested
}
