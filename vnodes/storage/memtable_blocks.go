package storage

import (
	"math/bits"
	"os"
	"sync"
)

// blockSize is the memory that a table takes at a time, in bytes.
const blockSize = 32 << 10

// regionBlocks is how many blocks are asked of the system at a time.
const regionBlocks = 32

// blockPool gives tables their memory. It lies outside the garbage collector's
// heap, which would grow to twice what the tables hold before it is looked at
// again, and a table's blocks come back at a known moment, all at once.
//
// Whoever reads a table holds its store's lock, or is the checkpoint that writes
// it, and copies what is to outlive that: no slice of a block may be kept.
type blockPool struct {
	pageSize int          // of the machine
	release  func([]byte) // emptyMemory; tests simulate other page sizes

	mu      sync.Mutex // held for list operations, and while the system is asked for memory
	free    [][]byte   // blocks that may hold memory
	empty   [][]byte   // blocks whose memory was given back; it comes again when it is written to
	regions [][]byte   // what blocks are parts of

	large map[*byte][]byte // in use, by where it begins
	spare map[int][][]byte // not in use, by length
}

func newBlockPool() *blockPool {
	return &blockPool{
		pageSize: os.Getpagesize(), release: emptyMemory,
		large: make(map[*byte][]byte), spare: make(map[int][][]byte),
	}
}

// get is a block, with anything in it.
func (p *blockPool) get() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 && len(p.empty) == 0 {
		r := mapMemory(regionBlocks * blockSize)
		p.regions = append(p.regions, r)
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

// getLarge is memory for something of n bytes that needs a place of its own, with
// anything in it.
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

// largeSize is n rounded up, by less than a page or a quarter, so that much of what comes back
// fits again.
// The rest of a page that nothing has written to takes no memory.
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

// shrink gives back the memory of some of the blocks that nobody uses. Called now
// and then, it leaves those that are soon used again.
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

// close gives all memory back. No table may be in use any more.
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
