package cluster

import (
	"context"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/cli/base"
)

// pong is the answer to GET /v1/ping.
type pong struct {
	Partition int    `json:"partition"`
	Index     string `json:"index"` // of the partition: a 160-bit number in decimal
	Node      string `json:"node"`  // name
	NodeID    string `json:"node_id"`
}

func (a *app) pingCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "ping [KEY]",
		Short:   "Ping the vnode of KEY, or of a random key",
		Example: "  ringcore ping\n  ringcore ping k1",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			query := url.Values{"timeout": {api.Share()}}
			if len(args) == 1 {
				query.Set("key", args[0])
			}
			var p pong
			if err := api.Get(ctx, "/v1/ping", query, &p); err != nil {
				return err
			}
			return a.Done(fmt.Sprintf("pong %s %s", p.Index, p.Node), p)
		}),
	}
}
