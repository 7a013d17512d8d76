package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// openTries opens what the tasks of all vnodes share. first is nil if the node may have run before.
func (c *core) openTries(first *metadata.State) {
	c.tries = tries.New(tries.Config{
		Self: c.self.ID, Logger: c.n.log, Grace: c.n.cfg.TaskGrace, Ring: c.meta.Ring,
		Up: c.live.MaybeUp, Seen: c.live.Seen, Call: c.askForTries,
	})
	c.openPermits(first)
	c.openExchange()
}

// stretch lengthens a timeout by the round trips between members.
func (c *core) stretch(d time.Duration) time.Duration { return d + c.trips.Wait(0, roundtrip.Call) }

func (c *core) askForTries(ctx context.Context, member ring.NodeID, q tries.Question) (a tries.Answer, err error) {
	err = c.askMember(ctx, member, &view.Question{What: "tries", Tries: q}, &a)
	return a, err
}

func (c *core) askToResign(ctx context.Context, member ring.NodeID, r resignation.Request) (running int, err error) {
	err = c.askMember(ctx, member, &view.Question{What: "resign", Resign: r}, &running)
	return running, err
}

func (c *core) askMember(ctx context.Context, member ring.NodeID, q *view.Question, answer any) error {
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	f, err := c.peers.Call(ctx, member, wire.Header{Op: wire.OpObserve}, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(f.Body, answer)
}
