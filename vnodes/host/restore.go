package host

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// RestoreSieve says in which of several passes each record of one partition of a backup is restored.
type RestoreSieve = hidden.Sieve

// RestorePass is one of those passes.
type RestorePass = hidden.Pass

// The passes in their order. RestoreCalls begins when all partitions of all services have had the others.
const (
	RestoreRecords = hidden.PassRecords
	RestoreMaps    = hidden.PassMaps
	RestoreCalls   = hidden.PassCalls
)

// PlacedByKey reports whether a record of partition p, in a ring of q partitions, needs no vnodes.Placer.
func PlacedByKey(key []byte, p ring.Partition, q int) bool {
	return hidden.Is(key) || addressedTo("", key, p, q)
}

// IsHidden reports whether key is that of a record which the toolkit keeps for a map or a deferred call.
func IsHidden(key []byte) bool { return hidden.Is(key) }

// IsMessage reports whether key is that of a message on its way, which cannot be restored into a ring of another size.
func IsMessage(key []byte) bool { return hidden.IsMessage(key) }

// addressedTo reports whether a key belongs in partition p of q, in a ring with or without hash tags.
func addressedTo(bucket string, key []byte, p ring.Partition, q int) bool {
	return ring.Locate(ring.HashKey(bucket, key), q) == p || ring.Locate(ring.HashKey(bucket, ring.HashTag(bucket, key)), q) == p
}

// placeHidden is Manager.Place for a hidden record.
func (m *Manager) placeHidden(service string, key []byte, from ring.Partition, fromQ, q int) (ring.Partition, error) {
	if o, ok := hidden.OwnerOf(key); ok {
		return ring.Locate(m.env.Rings.Ring().Position(o.Bucket, o.Key), q), nil
	}
	if q != fromQ && hidden.IsMessage(key) { // its target knows by the sender's partition whether it has run
		return 0, wire.Errorf(wire.Refused, "the backup of service %s has messages on their way, which could run twice in a cluster of %d partitions: "+
			"restore it into one of %d, or make a backup when no message is pending", service, q, fromQ)
	}
	return from % ring.Partition(q), nil
}
