package control

import (
	"slices"

	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
)

// damaging runs act, which takes writes from the indexes of a service if damages is set.
func damaging(c *view.Cluster, service string, damages bool, act func() error) error {
	if !damages {
		return act()
	}
	return c.DamageIndexes(service, act)
}

// mayLoseWrites reports whether changes force out more nodes than a partition is sure to do without.
func mayLoseWrites(st *metadata.State, changes []metadata.Change, lossAccepted bool) bool {
	if !slices.ContainsFunc(changes, func(change metadata.Change) bool { return change.Forces() }) {
		return false
	}
	replicas := make(map[string]int)
	for _, s := range st.Services() {
		replicas[s.Name] = s.Replicas
	}
	_, scarce := metadata.Losses(st, changes, metadata.Facts{Services: replicas})
	return lossAccepted || len(scarce) > 0
}
