package hidden

import (
	"bytes"
	"encoding/binary"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Place says where a hidden record of partition from, in a ring of fromQ partitions, belongs in a ring of q: in which
// partition, and under which key. r gives the positions of keys. Place reads only the key, so it places tombstones too.
//
// It returns a nil key for a record that is dropped: counts and the catalog, which are made again, and the heads
// and inboxes. Those keep a message from running twice, so no message that has run may still be in its outbox.
func Place(key []byte, from ring.Partition, fromQ int, r *ring.Ring, q int) (ring.Partition, []byte) {
	n := LaneSize(key)
	var start int // of the owner
	switch {
	case n > 0:
		start = n + 16
	case len(key) > len(Prefix) && (key[len(Prefix)] == TagName || key[len(Prefix)] == TagMap):
		start = len(Prefix) + 1
	default:
		return 0, nil
	}
	o, rest, ok := ParseOwner(key[start:])
	if !ok {
		return 0, nil
	}
	p := ring.Locate(r.Position(o.Bucket, o.Key), q)
	if n <= len(Queue) {
		return p, key
	}
	// A message stays with its sender, whose later ones must wait behind it. Its lane names the owner's partition.
	key = bytes.Clone(key)
	binary.BigEndian.PutUint16(key[n-2:], uint16(p))
	sender := firstPosition(from, fromQ)
	copy(sender[:], rest)
	return ring.Locate(sender, q), key
}

// Sender returns Call.From for a message that partition p of r sends in a command for an owner.
func Sender(o Owner, p ring.Partition, r *ring.Ring) []byte {
	at := r.Position(o.Bucket, o.Key)
	if ring.Locate(at, r.Q()) != p { // the command was addressed to the partition
		at = firstPosition(p, r.Q())
	}
	return at[:2]
}

// firstPosition is the lowest position in partition p of q.
func firstPosition(p ring.Partition, q int) (h ring.Hash) {
	binary.BigEndian.PutUint16(h[:], uint16((int(p)+q-1)%q*(1<<16/q)))
	return h
}
