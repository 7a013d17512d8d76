package cluster

import (
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

func (a *app) clusterInit() *cobra.Command {
	return &cobra.Command{
		Use:   "init",
		Short: "Create the cluster that nodes with --join are waiting for",
		Long: `Create the cluster that nodes with --join are waiting for.

Start all nodes with the same --join list, which includes themselves, and run this once against any of
them. It is refused unless every node in the list answers and none has a cluster. On a member of a
cluster it does nothing. With TLS it needs an administrator's certificate.

Do not run it from a start script: if all data directories were missing, it would create an empty cluster.`,
		Example: "  ringcore cluster init --certs-dir certs --endpoint https://n1:7402",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var cluster admin.InitView
			if err := a.Call(cmd.Context(), http.MethodPost, "/v1/cluster/init", struct{}{}, &cluster); err != nil {
				return base.Hinted(err, wire.Refused, "nothing was changed; each waiting node logs what it waits for")
			}
			if cluster.Created {
				return a.Done("created cluster "+cluster.ClusterID, cluster)
			}
			return a.Done("cluster "+cluster.ClusterID+" exists already: nothing was changed", cluster)
		},
	}
}
