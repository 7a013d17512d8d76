package node

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (c *core) openExchange() {
	c.workers = exchange.New(exchange.Config{
		Self: c.self.ID, Logger: c.n.log, Others: c.others, Up: c.live.MaybeUp, MayDetour: c.mayDetour, Stretch: c.stretch, Call: c.askAboutWorkers,
		Host:    func() exchange.Host { return c.vnodes() },
		Now:     func() time.Time { return c.clocks.Now().Add(-c.n.env.Skips.Total()) }, // no function runs during a skip
		Enabled: func() bool { return c.capability(work.Capability) > 0 },
	})
}

// mayDetour reports whether some node reaches the member, and all know detours. Release 9 could not send its notices back, so
// it would take places and permits for tries that no worker fetches.
func (c *core) mayDetour(member ring.NodeID) bool {
	return c.live.Seen(member) && c.capability(work.TimeoutCapability) > 0
}

func (c *core) askAboutWorkers(ctx context.Context, member ring.NodeID, r *exchange.Request) (reply exchange.Reply, err error) {
	err = c.askMember(ctx, member, &view.Question{What: "workers", Workers: r}, &reply)
	return reply, err
}

// ExchangeFor returns the exchange for the workers of a service.
func (o *operator) ExchangeFor(service string) (*exchange.Exchange, error) {
	c, err := o.owner.serving()
	if err != nil {
		return nil, err
	}
	for _, known := range c.registry.state().Services() {
		if known.Name == service {
			return c.workers, nil
		}
	}
	detail := fmt.Sprintf("the cluster has no service %.64q: check the Service of the worker's tasks, and deploy the nodes first", service)
	return nil, &problem.Refusal{Code: problem.UnknownService, Detail: detail}
}
