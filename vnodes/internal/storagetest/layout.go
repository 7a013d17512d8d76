package storagetest

import (
	"encoding/binary"
	"testing"
)

// BoltLayout locates the parts of a store's file, so that a test can damage them.
// All numbers are byte offsets.
type BoltLayout struct {
	PageSize               int
	Branches, Leaves, Free []int
	Records                []BoltRecord
}

// BoltRecord locates the stored form of a record, which directly follows its key.
type BoltRecord struct {
	Key        string
	Start, End int
}

// ParseBolt returns the layout of a store's file; false if damage prevents that.
func ParseBolt(file []byte) (l BoltLayout, ok bool) {
	defer func() { ok = recover() == nil }() // an offset out of range
	u16 := func(at int) int { return int(binary.NativeEndian.Uint16(file[at:])) }
	u32 := func(at int) int { return int(binary.NativeEndian.Uint32(file[at:])) }
	u64 := func(at int) int { return int(binary.NativeEndian.Uint64(file[at:])) }
	const pageSizeAt, rootAt, pagesAt, txidAt = 24, 32, 56, 64 // in a meta page
	l.PageSize = u32(pageSizeAt)
	meta := 0
	if u64(l.PageSize+txidAt) > u64(txidAt) {
		meta = l.PageSize
	}
	used := make([]bool, len(file)/l.PageSize)
	var walk func(id int, bucket string)
	elements := func(page int, bucket string) {
		for i := range u16(page + 10) {
			e := page + 16 + 16*i
			key := e + u32(e+4)
			value := key + u32(e+8)
			name := string(file[key:value])
			if u32(e) != 0 { // a nested bucket
				walk(u64(value), name)
			} else if bucket == "records" {
				l.Records = append(l.Records, BoltRecord{name, value, len(file[:value+u32(e+12)])})
			}
		}
	}
	walk = func(id int, bucket string) {
		page := id * l.PageSize
		if id == 0 || used[id] { // an inline bucket, or a cycle
			return
		}
		for i := range 1 + u32(page+12) {
			used[id+i] = true
		}
		if u16(page+8) != 1 {
			l.Leaves = append(l.Leaves, page)
			elements(page, bucket)
			return
		}
		l.Branches = append(l.Branches, page)
		for i := range u16(page + 10) {
			walk(u64(page+16+16*i+8), bucket)
		}
	}
	walk(u64(meta+rootAt), "")
	for id := 2; id < u64(meta+pagesAt); id++ {
		if !used[id] {
			l.Free = append(l.Free, id*l.PageSize)
		}
	}
	return l, true
}

// LogEntryHead is the number of bytes before the payload of a log entry.
const LogEntryHead = 28

// LogEntry locates entry n, counted from 0, in an undamaged log segment.
func LogEntry(t testing.TB, segment []byte, n int) (start, end int) {
	t.Helper()
	const header, foot, magic = 128, 16, 0xa17e52c1
	for end = header; n >= 0; n-- {
		start = end
		if binary.BigEndian.Uint32(segment[start+4:]) != magic {
			t.Fatalf("no log entry at offset %d", start)
		}
		end += LogEntryHead + int(binary.BigEndian.Uint32(segment[start+12:])) + foot
	}
	return start, end
}
