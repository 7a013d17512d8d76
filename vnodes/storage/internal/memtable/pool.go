package memtable

import (
	"math/bits"
	"os"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// blockSize is the unit in which memtables allocate.
const blockSize = 32 << 10

// regionBlocks is how many blocks are mapped at a time: one huge page.
const regionBlocks = 64

// maxMappings bounds the large allocations that are in use. Linux allows a process 65,530 mappings, and each also takes
// one of a table's 131,071 block numbers.
const maxMappings = 36 << 10

// Pool allocates the memory of tables outside the Go heap. On the heap it would count twice,
// through the garbage collector's target, although its lifetime is known exactly.
// It is safe for concurrent use.
type Pool struct {
	pageSize int          // of the machine
	huge     bool         // regions after the first get huge pages
	release  func([]byte) // mmap.Release; tests simulate other page sizes

	leastLarge int64 // a large allocation counts as at least so many bytes

	mu      sync.Mutex
	free    [][]byte // unused, possibly resident
	empty   [][]byte // unused, released to the system
	regions [][]byte // the mappings that blocks are taken from

	large map[*byte][]byte // in use, by address
	spare map[int][][]byte // not in use, by length
}

// NewPool returns an empty pool, which uses huge pages if asked.
func NewPool(huge bool) *Pool {
	return &Pool{
		pageSize: os.Getpagesize(), huge: huge, release: mmap.Release,
		large: make(map[*byte][]byte), spare: make(map[int][][]byte),
	}
}

// SetLimit says how many bytes all tables may count together, so that maxMappings large allocations reach that. It must
// be called before the pool is used.
func (p *Pool) SetLimit(bytes int64) { p.leastLarge = bytes / maxMappings }

// get returns a block, not zeroed.
func (p *Pool) get() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 && len(p.empty) == 0 {
		r := mmap.Alloc(regionBlocks * blockSize)
		p.regions = append(p.regions, r)
		if p.huge && len(p.regions) > 1 {
			system.AdviseHugePages(r)
		}
		for at := 0; at < len(r); at += blockSize {
			p.empty = append(p.empty, r[at:at+blockSize:at+blockSize])
		}
	}
	from := &p.free
	if len(*from) == 0 {
		from = &p.empty
	}
	last := len(*from) - 1
	b := (*from)[last]
	*from = (*from)[:last]
	return b
}

// getLarge returns a separate mapping of n bytes, not zeroed.
func (p *Pool) getLarge(n int) []byte {
	size := largeSize(n)
	p.mu.Lock()
	defer p.mu.Unlock()
	var b []byte
	if spare := p.spare[size]; len(spare) > 0 {
		b = spare[len(spare)-1]
		p.spare[size] = spare[:len(spare)-1]
	} else {
		b = mmap.Alloc(size)
	}
	p.large[&b[0]] = b
	return b[:n:n]
}

// Prefault touches the mappings that a table will get for n records; size is the length of the key and value of each.
// Their page faults take milliseconds, and would otherwise happen under the store's lock, where they stall reads.
func (p *Pool) Prefault(n int, size func(i int) int) {
	var blocks [][]byte
	for i := range n {
		if length := versionHeader + record.Header + size(i); length > blockSize {
			b := p.getLarge(length)
			for at := 0; at < length; at += p.pageSize {
				b[at] = 0
			}
			blocks = append(blocks, b)
		}
	}
	if blocks != nil {
		p.put(blocks)
	}
}

// largeSize rounds n up to a size class, by less than 4 KiB or a quarter, so that mappings can be
// reused. Untouched pages take no memory.
func largeSize(n int) int {
	step := 1 << max(bits.Len(uint(n-1))-3, 12)
	return (n + step - 1) &^ (step - 1)
}

// put takes back what get and getLarge gave.
func (p *Pool) put(blocks [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range blocks {
		if whole := p.large[&b[0]]; whole != nil {
			delete(p.large, &b[0])
			p.spare[len(whole)] = append(p.spare[len(whole)], whole)
			continue
		}
		p.free = append(p.free, b)
	}
}

// Shrink releases 1/32 of the unused memory. It is called periodically.
func (p *Pool) Shrink() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range (len(p.free) + 31) / 32 {
		last := len(p.free) - 1
		// The system releases whole pages. One of 64 KiB also holds the next block, which may be in use.
		if p.pageSize <= blockSize {
			p.release(p.free[last])
		}
		p.empty = append(p.empty, p.free[last])
		p.free = p.free[:last]
	}
	for size, spare := range p.spare {
		keep := len(spare) - (len(spare)+31)/32
		for _, b := range spare[keep:] {
			mmap.Free(b)
		}
		clear(spare[keep:])
		p.spare[size] = spare[:keep]
		if keep == 0 {
			delete(p.spare, size)
		}
	}
}

// Close gives all memory back. No table may be in use any more.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.large {
		mmap.Free(b)
	}
	for _, spare := range p.spare {
		for _, b := range spare {
			mmap.Free(b)
		}
	}
	for _, r := range p.regions {
		mmap.Free(r)
	}
	p.large = nil
	p.spare = nil
	p.regions = nil
	p.free = nil
	p.empty = nil
}
