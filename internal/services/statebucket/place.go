package statebucket

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// PlaceAdvice says how records get a place in a ring of another size.
const PlaceAdvice = "if the service keeps its state in one bucket, declare all its commands with that Bucket"

// Position returns as much of a record's position as ring.Locate reads. A record without a mark is taken to be of
// declared, the bucket of the service's commands.
func Position(r *ring.Ring, declared string, key []byte, s wire.Stamp) (at ring.Hash) {
	m, _ := MarkOf(s)
	switch {
	case !Foreign(s, declared):
		return r.Position(declared, key)
	case m.Bucket == Default:
		return r.Position("", key)
	}
	binary.BigEndian.PutUint16(at[:], m.position)
	return at
}

// Movable reports whether Position holds for a record that goes from a partition of a ring of fromQ to another
// cluster, whose ring has q partitions. The clusters may differ in their use of hash tags.
func Movable(declared string, key []byte, s wire.Stamp, from ring.Partition, fromQ, q int) bool {
	fits := func(at ring.Hash) bool { return ring.Locate(at, fromQ) == from }
	hasTag := len(ring.HashTag("any", key)) < len(key)
	switch {
	case !Foreign(s, declared):
		return fits(ring.HashKey(declared, key)) || fits(ring.HashKey(declared, ring.HashTag(declared, key)))
	case q < fromQ: // it could meet another bucket's state under the same key
		return false
	case Named(s) && hasTag:
		return false
	}
	return fits(Position(new(ring.Ring), declared, key, s))
}
