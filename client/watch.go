package client

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

type (
	// Watcher follows a bucket's changes, with the methods Next and Position. It needs no closing. See [feed.Watcher].
	Watcher = feed.Watcher
	// Change is the new state of a key. See [feed.Change].
	Change = feed.Change
	// Position is a cursor in a bucket's change feed. It is text that you can save, and later pass to [Client.Watch] to
	// resume.
	Position = feed.Position
)

// Watch subscribes to the changes of the keys with a prefix in an exact (strongly consistent) bucket. Each change
// is delivered once, and the changes of one key arrive in order, even across moves and failovers. If from is empty,
// the Watcher sees every write that begins after Watch returns. To resume, pass a saved result of Watcher.Position.
// Changes are kept for an hour; an older position gives ErrPositionGone.
//
// ctx applies only to this call, and does not end the Watcher. Watching needs the read role. Several Watchers of one
// Client share their requests to the nodes.
func (c *Client) Watch(ctx context.Context, bucket string, prefix []byte, from Position) (*Watcher, error) {
	cluster := feed.Cluster{
		Ring:     c.view.Load().ring,
		Commands: c.sender(wire.OpCommand),
		Queries:  c.sender(wire.OpQuery),
		Await:    c.awaiter(kvService),
		Closed:   c.ctx.Done(),
	}
	w, err := c.watchers.Open(ctx, cluster, bucket, prefix, from)
	return w, c.explainOld(err)
}
