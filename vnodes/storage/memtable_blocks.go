package storage

import (
	"math/bits"
	"os"
	"sync"

	"github.com/ringcore/ringcore/internal/system"
)

// blockSize is the unit in which memtables allocate.
const blockSize = 32 << 10

// regionBlocks is how many blocks are mapped at a time: one huge page.
const regionBlocks = 64

// blockPool allocates memtable memory outside the Go heap. On the heap it would count twice,
// through the garbage collector's target, although its lifetime is known exactly.
//
// A reader must hold the store's lock or be its flush, and must copy what it keeps.
type blockPool struct {
	pageSize int          // of the machine
	huge     bool         // regions after the first get huge pages
	release  func([]byte) // emptyMemory; tests simulate other page sizes

	mu      sync.Mutex
	free    [][]byte // unused, possibly resident
	empty   [][]byte // unused, released to the system
	regions [][]byte // the mappings that blocks are cut from

	large map[*byte][]byte // in use, by address
	spare map[int][][]byte // not in use, by length
}

func newBlockPool() *blockPool {
	return &blockPool{
		pageSize: os.Getpagesize(), release: emptyMemory,
		large: make(map[*byte][]byte), spare: make(map[int][][]byte),
	}
}

// get returns a block, not zeroed.
func (p *blockPool) get() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 && len(p.empty) == 0 {
		r := mapMemory(regionBlocks * blockSize)
		if p.regions = append(p.regions, r); p.huge && len(p.regions) > 1 {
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
func (p *blockPool) getLarge(n int) []byte {
	size := largeSize(n)
	p.mu.Lock()
	defer p.mu.Unlock()
	var b []byte
	if spare := p.spare[size]; len(spare) > 0 {
		b = spare[len(spare)-1]
		p.spare[size] = spare[:len(spare)-1]
	} else {
		b = mapMemory(size)
	}
	p.large[&b[0]] = b
	return b[:n:n]
}

// prefault touches the mappings that getLarge will return for writes. Their page faults take
// milliseconds, and would otherwise happen under the store's lock, where they stall reads.
func (p *blockPool) prefault(writes []Write) {
	var blocks [][]byte
	for i := range writes {
		if n := versionHeader + len(writes[i].Key) + recordHeader + len(writes[i].Record.Value); n > blockSize {
			b := p.getLarge(n)
			for at := 0; at < n; at += p.pageSize {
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
func (p *blockPool) put(blocks [][]byte) {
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

// shrink releases 1/32 of the unused memory. It is called periodically.
func (p *blockPool) shrink() {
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
			unmapMemory(b)
		}
		clear(spare[keep:])
		if p.spare[size] = spare[:keep]; keep == 0 {
			delete(p.spare, size)
		}
	}
}

// close gives all memory back. No memtable may be in use any more.
func (p *blockPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.large {
		unmapMemory(b)
	}
	for _, spare := range p.spare {
		for _, b := range spare {
			unmapMemory(b)
		}
	}
	for _, r := range p.regions {
		unmapMemory(r)
	}
	p.large, p.spare, p.regions, p.free, p.empty = nil, nil, nil, nil, nil
}
