package view

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata/ring"
)

// ownFork returns what this node knows of a fork of the metadata; nil if nothing.
func (c *Cluster) ownFork() *admin.ForkView {
	evidence := c.Meta.Fork()
	if evidence == "" {
		return nil
	}
	dir, _ := filepath.Abs(c.Dir) // on an error the advice has a placeholder
	return &admin.ForkView{Evidence: evidence, Node: c.Self.Name, Epoch: uint64(c.Meta.State().Epoch), DataDir: dir}
}

// newestFork returns the report of a fork by the node with the newest metadata, since a recovery is refused on any other.
// All nodes choose the same.
func newestFork(nodes map[ring.NodeID]nodeStatus) (newest *admin.ForkView) {
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		f := nodes[id].Fork
		if f != nil && (newest == nil || f.Epoch > newest.Epoch) {
			newest = f
		}
	}
	return newest
}
