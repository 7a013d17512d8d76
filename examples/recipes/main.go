// Recipes has four patterns for workflows, each in a file and a service of its own.
package main

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

type none = struct{}

// forever lets a task outlast any outage of the system that it calls.
var forever = typed.Retry{For: typed.Forever}

// outside is a call of another system. It must pass run.ID on as an idempotency key.
type outside = func(ctx context.Context, run typed.Run, what string) (none, error)

func main() {
	limit := new(limiter)
	services := []ringcore.Service{digests(logOnly), texts(limit, logOnly), exports(logOnly), shop(logOnly, logOnly)}
	cli.Program{
		Config:  ringcore.Config{Services: services, WithoutKV: true},
		Handler: func(n *ringcore.Node) http.Handler { return shopHandler(n) },
		Run: func(ctx context.Context, n *ringcore.Node) error {
			limit.node.Store(n)
			<-ctx.Done()
			return nil
		},
	}.Main()
}

// logOnly stands in for the other systems.
func logOnly(ctx context.Context, _ typed.Run, what string) (none, error) {
	typed.Logger(ctx).Info("calling another system", "with", what)
	return none{}, nil
}
