package bolt

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
)

// loader has the readers of a mapped file wait for the disk in a system call, and not in a page fault. Go cannot see a
// fault: the goroutine keeps its processor, and the next garbage collection stops the whole process until the disk
// answers. On a busy volume that looks like a dead node.
//
// A block counts as loaded until the next Index.Tick, because the kernel may evict it. A nil loader does nothing.
type loader struct {
	data   []byte
	ticks  *atomic.Uint32
	loaded []atomic.Uint32 // by block: one more than ticks was at its last load
}

// blockBytes is what Linux maps at one fault. It is a multiple of every page size.
const blockBytes = 64 << 10

func newLoader(data []byte, index *Index) *loader {
	if index == nil {
		return nil
	}
	return &loader{data: data, ticks: &index.ticks, loaded: make([]atomic.Uint32, len(data)/blockBytes+1)}
}

// load makes a span of the file present.
func (l *loader) load(at, size int64) {
	if l == nil {
		return
	}
	now, length := l.ticks.Load()+1, int64(len(l.data))
	for block := at / blockBytes; block*blockBytes < min(at+size, length); block++ {
		if l.loaded[block].Load() != now {
			mmap.Load(l.data[block*blockBytes : min((block+1)*blockBytes, length)])
			l.loaded[block].Store(now)
		}
	}
}

// loadHead makes n present, apart from the end of a long value, which may not be needed.
func (p *pager) loadHead(n *node) {
	p.loader.load(int64(n.id)*p.pageSize, min(int64(len(n.b)), blockBytes))
}

// value is node.value for a caller that will read it. loadHead has been called.
func (p *pager) value(n *node, i int) (value []byte, nested bool) {
	value, nested = n.value(i)
	if len(n.b) > blockBytes {
		at, _, _ := n.valueSpan(i)
		p.loader.load(int64(n.id)*p.pageSize+at, int64(len(value)))
	}
	return value, nested
}
