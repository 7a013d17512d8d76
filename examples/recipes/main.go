// Recipes has six patterns for workflows, each in a file and a service of its own.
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

// outside is a call of another system. It may be repeated, so it must pass on an idempotency key, usually run.ID.
type outside = func(ctx context.Context, run typed.Run, what string) (none, error)

func main() {
	standIn := partner{do: logOnly[string], undo: logOnly[string]}
	services := []ringcore.Service{reports(logOnly), digests(logOnly), texts(logOnly), exports(logOnly), imports(logOnly, logOnly), shop(standIn, standIn)}
	cli.Program{
		Config:  ringcore.Config{Services: services, WithoutKV: true},
		Handler: func(n *ringcore.Node) http.Handler { return shopHandler(n) },
	}.Main()
}

// logOnly stands in for the other systems.
func logOnly[A any](ctx context.Context, _ typed.Run, what A) (none, error) {
	typed.Logger(ctx).Info("calling another system", "with", what)
	return none{}, nil
}
