package node

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
)

func (c *core) leaderOrder() *leaders.Order { return c.zones.Order(c.meta.State()) }

var _ leaders.Source = currentHost{}

// LeaderOrder implements leaders.Source, for the router.
func (h currentHost) LeaderOrder() *leaders.Order { return h.c.leaderOrder() }

// notes implements metadata.Config.Notes.
func (c *core) notes(st *metadata.State) []string {
	return slices.Concat(c.indexes.Notes(st), c.zones.Notes(st), origin.Notes(st, c.n.cfg.Services))
}

// publishNotes commits this node's notes. It stores the State, since a restart publishes the notes of the stored one.
func (c *core) publishNotes(ctx context.Context) error {
	if err := c.meta.Declare(ctx, metadata.Inventory(c.vnodes().Inventory())); err != nil {
		return err
	}
	return c.meta.Persist()
}
