package restore

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// placeRecord is host.Manager.Place, and also places a key's state by its bucket.
func placeRecord(c *view.Cluster, service string, it *wire.Item, from ring.Partition, fromQ, q int) (ring.Partition, error) {
	declared, byBucket := c.Vnodes.DeclaredBucket(service)
	if !byBucket || q == fromQ || host.IsHidden(it.Key) {
		return c.Vnodes.Place(service, it.Key, from, fromQ, q)
	}
	if !statebucket.Movable(declared, it.Key, it.Stamp, from, fromQ, q) {
		return 0, wire.Errorf(wire.Refused, "the records of service %s do not tell by their keys to which of %d partitions they belong: %s; "+
			"else restore them into a cluster of %d, or make the service a Placer", service, q, statebucket.PlaceAdvice, fromQ)
	}
	return ring.Locate(statebucket.Position(c.Meta.Ring(), declared, it.Key, it.Stamp), q), nil
}
