package cluster

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) nodeCommand() *cobra.Command {
	return base.Group("node", "Inspect a node, or prepare it for a stop",
		a.nodeLog(), a.Watchable(a.nodeHistory()), a.Watchable(a.nodeVnodes()),
		a.nodeChange("drain", "Move leadership and coordination off a node; its data stays", "is draining: it is not ready, and may be stopped"),
		a.nodeChange("resume", "End a drain", "takes part again"),
	)
}

// nodeChange asks NODE itself, or the node at --endpoint if none is named.
func (a *app) nodeChange(verb, short, said string) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " [NODE]",
		Short: short,
		Long:  short + ".\n\nWithout NODE it is the node at --endpoint, the first one if there are several.",
		Args:  cobra.MaximumNArgs(1),
		RunE: a.Connected(func(ctx context.Context, asked *base.APIClient, args []string) error {
			var req admin.DrainRequest
			if len(args) == 1 {
				name, endpoint, err := httpOf(ctx, asked, args[0])
				if err != nil {
					return err
				}
				req.Node, a.Endpoint = name, endpoint
			}
			api, err := a.API()
			if err != nil {
				return err
			}
			api.Endpoints = api.Endpoints[:1] // the next one is another node
			var answer struct{ Node, Warning string }
			if err := api.Post(ctx, "/v1/node/"+verb, req, &answer); err != nil {
				return err
			}
			name := cmp.Or(answer.Node, req.Node) // older versions do not send theirs
			who := cmp.Or(name, "the node at "+api.Endpoints[0])
			result := map[string]any{"draining": verb == "drain", "node": name}
			if verb == "drain" && answer.Warning == "" && req.Node != "" { // older versions never warn
				answer.Warning = stopWarning(ctx, asked, req.Node)
			}
			if answer.Warning != "" {
				result["warning"] = answer.Warning
				return a.Done(who+" is draining, but "+answer.Warning, result)
			}
			return a.Done(who+" "+said, result)
		}),
	}
}

// stopWarning names the majorities that need the node, if api's status knows of any.
func stopWarning(ctx context.Context, api *base.APIClient, node string) string {
	var s admin.StatusView
	if err := api.Get(ctx, "/v1/cluster/status", nil, &s); err != nil {
		return "it is not known whether a stop would end a majority: " + err.Error()
	}
	for i := range s.Needed {
		if s.Needed[i].Node == node {
			return s.Needed[i].Warning()
		}
	}
	return ""
}

// httpOf is where the member of that name or id answers HTTP.
func httpOf(ctx context.Context, api *base.APIClient, node string) (name, endpoint string, err error) {
	members, err := api.Members(ctx)
	if err != nil {
		return "", "", err
	}
	for _, m := range members {
		switch {
		case m.Name != node && m.ID != node:
		case m.HTTP == "":
			return "", "", base.Failf(base.ExitRefused, "", "%s has no HTTP address: it cannot be asked", m.Name)
		default:
			return m.Name, api.Secured("http://" + m.HTTP), nil
		}
	}
	return "", "", base.Failf(base.ExitFailed, "ringcore cluster members shows who there is", "no member is called %s", node)
}
