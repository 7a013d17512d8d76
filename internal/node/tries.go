package node

import (
	"context"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (c *core) openTries() {
	c.tries = tries.New(tries.Config{
		Self: c.self.ID, Logger: c.n.log, Grace: c.n.cfg.TaskGrace, Ring: c.meta.Ring,
		Up: c.live.MaybeUp, Seen: c.live.Seen, Call: c.askForTries,
	})
}

func (c *core) askForTries(ctx context.Context, member ring.NodeID, q tries.Question) (a tries.Answer, err error) {
	body, err := json.Marshal(view.Question{What: "tries", Tries: q})
	if err != nil {
		return a, err
	}
	f, err := c.peers.Call(ctx, member, wire.Header{Op: wire.OpObserve}, body)
	if err == nil {
		err = json.Unmarshal(f.Body, &a)
	}
	return a, err
}
