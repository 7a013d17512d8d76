package backups

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// errSuperseded ends the archiver of an old primary. It is no archive.ErrFenced, after which an archiver may wait for
// its cluster to become a standby.
var errSuperseded = errors.New("this cluster takes no writes any more")

// runArchiver runs an archiver. If a standby has taken the archive over, it ends only once the cluster has been told,
// since nobody else would tell it.
func runArchiver(ctx context.Context, archiver *archive.Archiver, client *backupclient.Client) error {
	ended := archiver.Run(ctx)
	if !errors.Is(ended, archive.ErrFenced) {
		return ended
	}
	backoff := system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}
	for tries := 1; ctx.Err() == nil; tries++ {
		view, err := supersede(ctx, client, archiver.Folder)
		switch {
		case err == nil && view.Role == admin.IsSuperseded:
			return base.Failf(base.ExitFailed, view.Advice, "%w: %s", errSuperseded, ended.Error())
		case err == nil || backupclient.Misconfigured(err) || archive.Final(err):
			return ended
		case tries == 1:
			archiver.Logger.Warn("the archive is another cluster's, and this one could not be told; retrying", "err", err)
		}
		backoff.Sleep(ctx)
	}
	return ended
}

func supersede(ctx context.Context, client *backupclient.Client, folder store.Folder) (admin.StandbyView, error) {
	ar, err := archive.Open(ctx, folder)
	if err != nil {
		return admin.StandbyView{}, err
	}
	return standby.Supersede(ctx, client, ar)
}
