package testcluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/backup/standby"
)

// SwitchOver archives the cluster, demotes it, and kills its nodes. A new cluster like the first then imports the
// archive as a standby, and is promoted.
func (c *Cluster) SwitchOver() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	a := c.archiveUntilDemoted(ctx)
	resume := c.replaceAll()
	importer := &standby.Importer{Client: c.BackupClient(), Archive: a, Logger: c.Logger("importer")}
	c.beside(ctx, importer.Run, func() {
		Eventually(c.t, "the standby has its base", func() error {
			view, err := importer.Client.Standby(ctx)
			if err == nil && (view.Role != admin.IsStandby || view.Applied.Number == 0) {
				err = errors.New(view.Summary())
			}
			return err
		})
	})
	resume()
	_, err := importer.Promote(ctx, admin.PromoteRequest{})
	c.Must(err)
	c.Settle()
}

// archiveUntilDemoted returns an archive that has all of the cluster's writes.
func (c *Cluster) archiveUntilDemoted(ctx context.Context) (a *archive.Archive) {
	c.t.Helper()
	client := c.BackupClient()
	view, err := client.ConfirmedStandby(ctx)
	c.Must(err)
	if view.Archive != nil { // of an earlier switch-over: a cluster has only one
		c.Must(client.EndRounds(ctx, rounds.Cursor{Archive: view.Archive.ID}))
	}
	archiver := archive.Archiver{Folder: store.Folder{Store: store.NewMemory()}, Source: client.Source(), Logger: c.Logger("archiver")}
	c.beside(ctx, archiver.Run, func() {
		Eventually(c.t, "the archive has a base", func() (err error) {
			a, err = archive.Open(ctx, archiver.Folder)
			if err == nil {
				_, err = a.Plan(ctx, time.Time{})
			}
			return err
		})
		_, err := client.Demote(ctx)
		c.Must(err)
		Eventually(c.t, "the archive has the last writes", func() error {
			plan, err := a.Plan(ctx, time.Time{})
			if err == nil && !plan.To.End {
				err = errors.New("its last segment is from before the demotion")
			}
			return err
		})
	})
	return a
}

// beside runs a process for as long as wait takes.
func (c *Cluster) beside(ctx context.Context, process func(context.Context) error, wait func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		err := process(ctx)
		c.Logf("the process has ended: %v", err)
	})
	wait()
}
