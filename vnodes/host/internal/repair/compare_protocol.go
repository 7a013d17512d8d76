package repair

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A comparison of one service's records of a partition between two replicas, both at
// one gen. The driver asks, the other side answers each question in turn:
//
//	driver                                    other
//	request OpCompare  compareOpen (JSON)     OK, or why not
//	request  'T' | tree                       the leaves that differ
//	…                                         again, until none does, or some do each time
//	request  'H' | leaves | key               heads of its records in these leaves behind the key
//	request  'G' | keys                       those records
//	chunk    writes                           OK when they are merged, and durable
//	…
//
// So both hold one page of heads and one chunk of records in memory, however many
// there are. A leaf that differs because a write is under way does not do so each
// time; if it does, that record is too young to be listed as differing.
const (
	askTree    = 'T'
	askHeads   = 'H'
	askRecords = 'G'
)

const (
	treeRounds  = 3                     // tree comparisons before records are listed, at least
	treePause   = 50 * time.Millisecond // grows by as much with each further round
	scanRate    = 100 << 20             // bytes per second, to guess how long a listing takes
	scanBytes   = 64 << 20              // of the records looked at for one page
	headsAtOnce = 4096                  // heads in a page
	headBytes   = 1 << 20               // about the longest page
	scanAtOnce  = 1 << 16               // records looked at for one page
	pageTime    = 5 * time.Second       // after which a slow listing sends something, so that its stream does not time out
	fetchAtOnce = 512                   // records asked for at once
)

// compareOpen opens a comparison.
type compareOpen struct {
	Service string      `json:"service"`
	From    ring.NodeID `json:"from"`           // the driver
	Pull    bool        `json:"pull,omitempty"` // for a conversion: the driver only reads

	Sums   map[string]uint64 `json:"sums,omitempty"`   // in place of Service: see compare_sums.go
	Settle []string          `json:"settle,omitempty"` // likewise: see compare_settle.go
}

// head is a record without its value: enough to tell whether another one is the same.
type head struct {
	key   []byte
	flags vnodes.RecordFlags
	stamp vnodes.Stamp
	hash  uint64 // RecordHash
}

func headOf(key []byte, r *vnodes.Record) head {
	return head{key: key, flags: r.Flags, stamp: r.Stamp, hash: storage.RecordHash(key, r)}
}

// append appends the encoding of h to dst.
//
//	uvarint len, key | flags u8 | stamp | hash u64
func (h *head) append(dst []byte) []byte {
	dst = wire.AppendBytes(dst, h.key)
	dst = append(dst, byte(h.flags))
	dst = h.stamp.Append(dst)
	return binary.BigEndian.AppendUint64(dst, h.hash)
}

// parse reads the first head of b, whose memory its key shares, and returns what follows.
func (h *head) parse(b []byte) ([]byte, error) {
	key, b, ok := wire.CutBytes(b)
	if !ok || len(key) == 0 || len(b) < 1+wire.StampSize+8 {
		return nil, wire.ErrBody
	}
	stamp, err := wire.ParseStamp(b[1:])
	if err != nil {
		return nil, err
	}
	*h = head{key: key, flags: vnodes.RecordFlags(b[0]), stamp: stamp, hash: binary.BigEndian.Uint64(b[1+wire.StampSize:])}
	return b[1+wire.StampSize+8:], nil
}

func (h *head) deleted() bool { return h.flags&vnodes.FlagTombstone != 0 }

// headPage is an answer to askHeads: all heads behind the key asked from, up to and
// with next; or all there are, if next is empty.
//
//	uvarint len, next | heads
type headPage struct {
	next  []byte
	heads []head
}

func parseHeads(b []byte) (p headPage, err error) {
	var ok bool
	if p.next, b, ok = wire.CutBytes(b); !ok {
		return p, wire.ErrBody
	}
	for len(b) > 0 {
		var h head
		if b, err = h.parse(b); err != nil {
			return p, err
		}
		p.heads = append(p.heads, h)
	}
	return p, nil
}

// pageOfHeads is the encoded headPage of the records in leaves behind from.
func pageOfHeads(scan scanFunc, leaves *storage.Leaves, from []byte) ([]byte, error) {
	var heads, next []byte
	count := 0
	scanned := 0
	size := 0
	full := false
	began := time.Now()
	err := scan(keyAfter(from), func(key []byte, r vnodes.Record) bool {
		if full {
			return false // there is more behind next
		}
		scanned = scanned + 1
		size = size + len(r.Value)
		if leaves.Holds(key) {
			h := headOf(key, &r)
			heads = h.append(heads)
			count++
		}
		full = count == headsAtOnce || scanned == scanAtOnce || size >= scanBytes || len(heads) >= headBytes || time.Since(began) >= pageTime
		if full {
			next = append(next[:0], key...)
		}
		return true
	})
	if !full {
		next = nil
	}
	return append(wire.AppendBytes(nil, next), heads...), err
}

// keyAfter is the first key behind key; the first of all if key is empty.
func keyAfter(key []byte) []byte {
	if len(key) == 0 {
		return nil
	}
	return append(key[:len(key):len(key)], 0)
}

// appendKeys appends keys to dst, each with its length.
func appendKeys(dst []byte, keys [][]byte) []byte {
	for _, k := range keys {
		dst = wire.AppendBytes(dst, k)
	}
	return dst
}

// parseKeys undoes appendKeys; the keys share b's memory.
func parseKeys(b []byte) (keys [][]byte, err error) {
	for len(b) > 0 {
		key, rest, ok := wire.CutBytes(b)
		if !ok || len(key) == 0 {
			return nil, wire.ErrBody
		}
		keys = append(keys, key)
		b = rest
	}
	return keys, nil
}

// recordsOf answers askRecords: the number of keys dealt with, then what is under
// them, as much as one chunk holds and at least one.
func recordsOf(st storage.Store, keys [][]byte, limit int) ([]byte, error) {
	var writes []storage.Write
	size := 0
	done := 0
	for _, key := range keys {
		r, ok, err := st.Get(key)
		if err != nil {
			return nil, err
		}
		if size > 0 && size+len(r.Value) > limit {
			break
		}
		done++
		if ok {
			writes = append(writes, storage.Write{Key: key, Record: r})
			size += len(key) + len(r.Value) + storage.MinWriteSize
		}
	}
	return storage.AppendWrites(binary.AppendUvarint(nil, uint64(done)), writes), nil
}

func parseRecords(b []byte) (done int, writes []storage.Write, err error) {
	n, width := binary.Uvarint(b)
	if width <= 0 || n > fetchAtOnce {
		return 0, nil, wire.ErrBody
	}
	writes, err = storage.ParseWrites(b[width:])
	return int(n), writes, err
}
