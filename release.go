package ringcore

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"github.com/ringcore/ringcore/internal/services/releasecheck"
)

// CheckRelease finds the stored values, pending calls and workflow runs of a running cluster that c.Services could not
// read or replay. It does what `ringcore service check` does, for all typed services, and is meant for programs that do
// not use package cli. Before you deploy, call it from the code of the new release, for example in a test or behind a
// command-line flag. It opens no node and writes nothing, and uses only c.Services and c.Logger.
//
// endpoint is the URL of a node's HTTP port or of a [Node.AdminHandler]. client is http.DefaultClient if nil. Where a
// login is required, client must send the credentials of a user with the role admin.
//
// For each service, the returned error lists up to 100 problems: values that the new release cannot read, and workflow
// runs that it cannot replay and would therefore hold (suspend). If the check could not be completed, the error says
// why.
//
// Warnings, for example about stored fields that the new release no longer reads, are logged to c.Logger. CheckRelease
// also logs how many runs still use each older version of a workflow's function (its Earlier functions).
func (c Config) CheckRelease(ctx context.Context, endpoint string, client *http.Client) error {
	cluster := releasecheck.Endpoint{URL: endpoint, Client: cmp.Or(client, http.DefaultClient)}
	return releasecheck.Program(ctx, cluster, c.Services, cmp.Or(c.Logger, slog.Default()))
}
