package node

import (
	"context"

	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/metadata"
)

// The host and the router find the order of leaders on a value of their configuration; see leaders.Source.

func (d dialer) LeaderOrder() *leaders.Order { return d.c.zones.Order(d.c.meta.State()) }

func (h currentHost) LeaderOrder() *leaders.Order { return h.c.zones.Order(h.c.meta.State()) }

// notes implements metadata.Config.Notes.
func (c *core) notes(st *metadata.State) []string {
	return append(c.indexes.Notes(st), c.zones.Notes(st)...)
}

// publishNotes commits this node's notes. It stores the State, since a restart publishes the notes of the stored one.
func (c *core) publishNotes(ctx context.Context) error {
	if err := c.meta.Declare(ctx, metadata.Inventory(c.vnodes().Inventory())); err != nil {
		return err
	}
	return c.meta.Persist()
}
