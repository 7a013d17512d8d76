package ringcore

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"github.com/ringcore/ringcore/internal/services/releasecheck"
)

// CheckRelease finds the stored values, pending calls and workflow runs of a running cluster that c.Services could not read or
// replay. It is `ringcore service check` for all typed services of a program without package cli. Call it from a flag or a test
// of the new release, before you deploy. It opens no node and writes nothing, and uses only c.Services and c.Logger.
//
// endpoint is the URL of a node's HTTP port or of a [Node.AdminHandler]. client is http.DefaultClient if nil. Where a login is
// required, it must send the credentials of a user with the role admin.
//
// The error names the first 100 unreadable values and runs that would be held of each service, or says why the check is
// incomplete. Warnings, such as of stored fields that are no longer read, go to c.Logger. So do the counts of runs on
// each Earlier function of a workflow.
func (c Config) CheckRelease(ctx context.Context, endpoint string, client *http.Client) error {
	cluster := releasecheck.Endpoint{URL: endpoint, Client: cmp.Or(client, http.DefaultClient)}
	return releasecheck.Program(ctx, cluster, c.Services, cmp.Or(c.Logger, slog.Default()))
}
