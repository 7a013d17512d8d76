package host

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// NamedBucketKey is the key of an empty record. A partition of an exact service must have it once a named bucket has
// state there.
const NamedBucketKey = hidden.NamedKey

// BucketUses returns, by service, the bucket that this node has seen use the state.
func (m *Manager) BucketUses() map[string]*statebucket.Use {
	all := make(map[string]*statebucket.Use)
	for _, svc := range m.env.Services {
		if svc.Buckets != nil && svc.Buckets.Known() != nil {
			all[svc.Name] = svc.Buckets.Known()
		}
	}
	return all
}

// StateBucket returns the bucket that a service's commands declare; false unless PlaceRecord goes by buckets.
func (m *Manager) StateBucket(service string) (string, bool) {
	svc := m.env.Services[wire.ServiceID(service)]
	if svc == nil || !svc.PlacedByBucket() {
		return "", false
	}
	return svc.Buckets.Declared, true
}

// PlaceRecord is Place, and also places a key's state by its bucket.
func (m *Manager) PlaceRecord(service string, it *wire.Item, from ring.Partition, fromQ, q int) (ring.Partition, error) {
	declared, byBucket := m.StateBucket(service)
	if !byBucket || q == fromQ || hidden.Is(it.Key) {
		return m.Place(service, it.Key, from, fromQ, q)
	}
	if !statebucket.Movable(declared, it.Key, it.Stamp, from, fromQ, q) {
		return 0, wire.Errorf(wire.Refused, "the records of service %s do not tell by their keys to which of %d partitions they belong: %s; "+
			"else restore them into a cluster of %d, or make the service a Placer", service, q, statebucket.PlaceAdvice, fromQ)
	}
	return ring.Locate(statebucket.Position(m.env.Rings.Ring(), declared, it.Key, it.Stamp), q), nil
}
