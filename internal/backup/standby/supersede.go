package standby

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
)

// Supersede tells a cluster that another has taken its place as the archive's writer, after which it takes no writes. An
// archiver calls it when it finds itself fenced. A cluster that has never written the archive is left alone. The view says
// whether the cluster is superseded.
func Supersede(ctx context.Context, c *backupclient.Client, a *archive.Archive) (admin.StandbyView, error) {
	view, err := c.ConfirmedStandby(ctx)
	if err != nil {
		return view, err
	}
	last, err := a.Last(ctx)
	if err != nil || last.Cluster == view.ClusterID {
		return view, err
	}
	if view.Role == admin.IsDemoting { // if the archive has its End, nothing is lost, and it becomes a standby
		_, err := (&Importer{Client: c, Archive: a}).passOwn(ctx, &view)
		if !errors.Is(err, backupclient.ErrRefused) {
			return view, err
		}
	}
	if view.Archive == nil || view.Archive.ID != a.ID { // it forgets an archive that was ended
		wrote, err := hasWritten(ctx, a, last, view.ClusterID)
		if err != nil || !wrote {
			return view, err
		}
	}
	return c.Supersede(ctx, admin.SupersedeRequest{Archive: a.ID, Segment: last.Number, By: last.Cluster})
}

// hasWritten reports whether a segment of cluster is among those that are kept up to h. A change of the writer is one
// of the description too.
func hasWritten(ctx context.Context, a *archive.Archive, h *archive.Head, cluster string) (bool, error) {
	for h.Cluster != cluster {
		if h.MetaIn <= 1 {
			return false, nil
		}
		var err error
		h, err = a.Head(ctx, h.MetaIn-1)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, archive.ErrExpired) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}
