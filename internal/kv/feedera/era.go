// Package feedera keeps a change feed from using a sequence number twice. It does no I/O.
//
// When nodes are forced out, a replica that was behind may take over, and its feed lacks the latest entries. If it gave
// their numbers to new changes, a watcher that has read the lost ones would skip those. So the high bits of a number are
// its era, a gen of the partition, and after each forced change the feed jumps to a new era:
//
//	before   0 1 2 3 4         3 and 4 are lost
//	after    0 1 2 Jump ─────→ First(gen) First(gen)+1 …
//
// A cursor up to 3 follows the Jump. One at 4 or 5 finds no record, which is position_gone. Nobody has to know whether
// anything was lost, and watchers of all releases get the right answer.
package feedera

import "encoding/binary"

// Capability says that all members follow a Jump.
const Capability = "feed-eras"

const offsetBits = 40

// Of returns the era of a sequence number.
func Of(seq uint64) uint64 { return seq >> offsetBits }

// First returns the first sequence number of an era.
func First(era uint64) uint64 { return era << offsetBits }

// Jump is stored in place of the entry that would have come next. It ends where an entry goes on with its flag.
//
//	uvarint to | uvarint time
type Jump struct {
	To   uint64 // the next sequence number
	Time uint64 // microseconds since 1970
}

// Append appends the encoding of j to dst.
func (j Jump) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, j.To), j.Time)
}

// ParseJump reports false for an entry.
func ParseJump(b []byte) (Jump, bool) {
	to, n := binary.Uvarint(b)
	if n <= 0 {
		return Jump{}, false
	}
	at, m := binary.Uvarint(b[n:])
	return Jump{To: to, Time: at}, m > 0 && n+m == len(b)
}
