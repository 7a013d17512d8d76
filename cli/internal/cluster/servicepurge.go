package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) servicePurge() *cobra.Command {
	var bucket string
	var yes bool
	cmd := &cobra.Command{
		Use:   "purge SERVICE KEY",
		Short: "Erase a key's state, maps, timers and tasks, even if the service cannot read them",
		Long: `Erase a key as tx.Purge does, and remove it from all indexes, without running a handler. Only a backup can bring
the key back. If the key is a workflow run whose parent is waiting for it, kill the run first.`,
		Example: "  ringcore service purge auction lamp --yes",
		RunE: a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
			if !yes {
				return base.Usagef("pass --yes", "erasing the key %q of service %s was not confirmed", args[1], args[0])
			}
			query := url.Values{"key": {args[1]}, "bucket": {bucket}}
			_, body, err := api.Do(ctx, base.Request{Method: http.MethodDelete, Path: "/v1/state/" + base.Segment(args[0]), Query: query})
			if err != nil {
				return err
			}
			return a.Done(fmt.Sprintf("the key %q is purged", args[1]), json.RawMessage(body))
		}),
	}
	cmd.Flags().StringVar(&bucket, "bucket", "", "the Bucket of the service's commands, if they have one")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that the key is to be erased")
	return cmd
}
