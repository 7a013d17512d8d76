package backups

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

const acceptFirst = "if the lost records cannot be put back, first run ringcore cluster accept-loss"

// awaitsAcceptance reports whether a partition of the services waits for an operator to accept a loss. It takes no writes
// until then, not even those of a restore. An older node cannot tell, which counts as no.
func awaitsAcceptance(ctx context.Context, api *base.APIClient, services []string) bool {
	var view admin.LossesView
	if api.Get(ctx, "/v1/cluster/losses", nil, &view) != nil {
		return false
	}
	return slices.ContainsFunc(view.Losses, func(x admin.LossView) bool { return slices.Contains(services, x.Service) })
}

// checkLosses refuses a restore that could not end.
func checkLosses(ctx context.Context, api *base.APIClient, services []string) error {
	if awaitsAcceptance(ctx, api, services) {
		return base.Failf(base.ExitRefused, acceptFirst, "nothing was restored: some partitions take no writes, because too many of their replicas have lost their records")
	}
	return nil
}

// afterLosses returns the advice for a failed restore. again is the usual advice. If a partition waits for
// accept-loss, the result names that command first.
func afterLosses(ctx context.Context, api *base.APIClient, services []string, again string) string {
	if awaitsAcceptance(ctx, api, services) {
		return acceptFirst + "; then " + again
	}
	return again
}
