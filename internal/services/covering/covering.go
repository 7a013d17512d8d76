// Package covering has the arguments and results of a coverage query. They stand apart from the data plane, which runs such
// queries, because a vnode may begin one too.
package covering

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// CoverOptions say how a coverage query runs.
type CoverOptions struct {
	R        wire.Quorum // slots of each partition to read; by default n-W+1 with the W of a majority
	Parallel int         // partitions at a time; if zero, 8 of the long ones and all short ones
}

// CoverItem is one item of a coverage query and where it was found. Its slices
// are valid only during the call that hands it over.
type CoverItem struct {
	Partition ring.Partition
	Node      ring.NodeID
	Item      wire.Item
}

// CoverResult says what a coverage query has seen.
type CoverResult struct {
	Complete bool             // every partition was read to its end, including hints that counted for a quorum
	Missing  []ring.Partition // the others, in order; some of their items may have been emitted
	Reduced  bool             // too few slots were read to see every acknowledged write
	Cause    string           // why one of the missing partitions could not be read
}
