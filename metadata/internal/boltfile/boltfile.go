// Package boltfile creates and checks the bbolt file of raft's log, without bbolt.
//
// bbolt trusts its pages. After one flipped bit it may panic, loop for ever, or go back one transaction in silence. So
// the file is checked before bbolt opens it. The check of the vnodes' files cannot do that: it lies on another floor, and
// those files keep no list of free pages, which bbolt would follow here to overwrite pages that are in use.
//
// A file of format 2 is a row of pages, with integers in the machine's order:
//
//	page:           id u64 | kind u16 | count u16 | overflow u32 | elements | keys and values
//	meta:           magic, version, page size, flags u32 | root, sequence, free list, page count, transaction, FNV-1a u64
//	branch element: position u32 | key length u32 | page id u64
//	leaf element:   flags u32 | position u32 | key length u32 | value length u32
//	bucket:         root u64 | sequence u64 | the only page, if root is 0
//	free list:      page ids u64, after their number if count is 0xFFFF
//
// A position counts from the element's first byte to its key, which the value follows.
package boltfile

import (
	"encoding/binary"
	"hash/fnv"
)

const (
	branchPage, leafPage, metaPage, freeListPage = 0x01, 0x02, 0x04, 0x10

	magic, version = 0xED0CDAED, 2
	bucketFlag     = 0x01

	pageHeader  = 16
	elementSize = 16
	bucketSize  = 16
	metaSize    = 64
)

// pageSize is the page size of a new file, whatever the size of the machine's memory pages. An existing file keeps its own.
const pageSize = 4 << 10

var order = binary.NativeEndian

// Empty returns a database without buckets: two meta pages, a list of free pages and the root, both empty.
func Empty() []byte {
	const freeList, root, end = 2, 3, 4
	file := make([]byte, end*pageSize)
	for id, kind := range []uint16{metaPage, metaPage, freeListPage, leafPage} {
		page := file[id*pageSize:]
		order.PutUint64(page, uint64(id))
		order.PutUint16(page[8:], kind)
		if kind != metaPage {
			continue
		}
		fields := page[pageHeader:]
		order.PutUint32(fields, magic)
		order.PutUint32(fields[4:], version)
		order.PutUint32(fields[8:], pageSize)
		order.PutUint64(fields[16:], root)
		order.PutUint64(fields[32:], freeList)
		order.PutUint64(fields[40:], end)
		order.PutUint64(fields[48:], uint64(id)) // the transaction
		order.PutUint64(fields[56:], metaChecksum(fields))
	}
	return file
}

func metaChecksum(fields []byte) uint64 {
	checksum := fnv.New64a()
	_, _ = checksum.Write(fields[:56]) // never fails
	return checksum.Sum64()
}
