package resize

import (
	"fmt"

	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// Rule places the records of one slot in a ring of To partitions.
type Rule struct {
	Service   *service.Service
	Ring      *ring.Ring // of the slot
	Partition ring.Partition
	To        int
}

// Results of Rule.Place that are no child's index.
const (
	All  = -1
	None = -2
)

// Place returns the index, in ring.Partition.Children, of the child that gets a record, and its key there. It fails if
// the record's key belongs to another partition.
func (u *Rule) Place(key []byte, r vnodes.Record) (child int, placed []byte, err error) {
	var p ring.Partition
	switch {
	case u.Service.Plain && (string(key) == hidden.NamedKey || string(key) == hidden.LeaderKey):
		return All, key, nil
	case u.Service.Plain && hidden.Is(key):
		p, placed = hidden.Place(key, u.Partition, u.Ring.Q(), u.Ring, u.To)
		if placed == nil {
			return None, nil, nil
		}
	case u.Service.PlacedByBucket():
		p = ring.Locate(statebucket.Position(u.Ring, u.Service.Buckets.Declared, key, r.Stamp), u.To)
		placed = key
	default:
		bucket, addressed, share, err := u.Service.Split(key, r)
		switch {
		case err != nil:
			return None, nil, err
		case share == vnodes.ToAll:
			return All, key, nil
		case share == vnodes.ToNone:
			return None, nil, nil
		}
		p = ring.Locate(u.Ring.Position(bucket, addressed), u.To)
		placed = key
	}
	switch {
	case p.Parent(u.To, u.Ring.Q()) == u.Partition:
		return (int(p) + u.To - 1) % (u.To / u.Ring.Q()), placed, nil
	case r.Deleted(): // no child can have a value under this key
		return None, nil, nil
	}
	return None, nil, fmt.Errorf("service %s cannot be split: its record %.80q is in partition %d, and its key belongs elsewhere; "+
		"%s; else let the service implement Placer or Splitter", u.Service.Name, key, u.Partition, statebucket.PlaceAdvice)
}
