package disturbance

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/backup"
)

const demoteRoute = "POST /v1/standby/demote"

// sites are the rows of backups, archives and standbys.
var sites = []Row{
	operation("backup", 0, func(s *scene) { s.backUp() }, "POST /v1/backup/{service}/{partition}"),
	operation("restore of another service", 0, restoreBystander,
		"POST /v1/restore/begin", "POST /v1/restore/{service}/{partition}", "POST /v1/restore/end"),
	operation("archive", 0, func(s *scene) {
		_, end := s.startArchiver()
		s.atHeal("report a failure of the archiver", func(at *node.Node) error {
			return s.c.BackupClientOf(at).ArchiverFailed(s.t.Context(), errors.New("the bucket is gone"))
		})
		s.atHeal("end the archive", end)
	}, "POST /v1/rounds", "POST /v1/rounds/failed", "POST /v1/rounds/end"),
	{Name: "cancelled switch-over", Kind: Operations, Planned: true, Reach: Disrupts, Routes: []string{demoteRoute}, begin: func(s *scene) {
		folder, end := s.startArchiver()
		s.do("demote", func(at *node.Node) error {
			return s.sendWithin(drainTimeout, at, http.MethodPost, "/v1/standby/demote", struct{}{}, nil)
		})
		s.atHeal("promote", func(at *node.Node) error {
			ctx, cancel := context.WithTimeout(s.t.Context(), s.c.Patience())
			defer cancel()
			a, err := archive.Open(ctx, folder)
			if err != nil {
				return err
			}
			importer := &standby.Importer{Client: s.c.BackupClientOf(at), Archive: a, Logger: s.c.Logger("importer")}
			_, err = importer.Promote(ctx, admin.PromoteRequest{})
			return err
		})
		s.atHeal("end the archive", end)
	}},
	{Name: "superseded", Kind: Operations, Reach: Disrupts, Routes: []string{"POST /v1/standby/supersede", "POST /v1/standby/promote"}, begin: supersede},
	{
		Name: "switch-over", Kind: Operations, Planned: true, Reach: Disrupts, Needs: Calm | Releases, begin: switchOver,
		Routes: []string{demoteRoute, "POST /v1/standby/import/begin", "POST /v1/standby/import/records", "POST /v1/standby/import/end"},
	},
}

// backUp makes a full backup, and returns where it will be.
func (s *scene) backUp() (dir string) {
	dir = filepath.Join(testenv.MemoryDir(s.t), "backup")
	s.do("back up", func(at *node.Node) error { return s.c.TryBackup(at, dir, "") })
	return dir
}

func restoreBystander(s *scene) {
	touch := func(at *node.Node) error { return s.touch(at, Bystander, spareKey) }
	s.do("write to "+Bystander, touch)
	dir := s.backUp()
	s.do("write to "+Bystander, touch)
	s.do("set "+Bystander+" back", func(at *node.Node) error {
		ctx, cancel := context.WithTimeout(s.t.Context(), s.c.Patience())
		defer cancel()
		chain, err := backup.OpenChain(dir)
		if err != nil {
			return err
		}
		view, err := at.Admin().Backup(ctx)
		if err != nil {
			return err
		}
		merge := restore.Merge{Restorer: restore.Into(s.c.BackupClientOf(at)), Chain: chain, View: &view, Note: s.c.Logf}
		return merge.Run(ctx, []string{Bystander})
	})
}

// startArchiver starts an archive, and waits for its base. The step end stops the archiver, and tells the cluster.
func (s *scene) startArchiver() (_ store.Folder, end func(at *node.Node) error) {
	ctx, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	archiver := archive.Archiver{Folder: store.Folder{Store: store.NewMemory()}, Source: s.c.BackupClient().Source(), Logger: s.c.Logger("archiver")}
	running.Go(func() {
		for ctx.Err() == nil { // as its supervisor would
			s.c.Logf("the archiver has ended: %v", archiver.Run(ctx))
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
		}
	})
	s.do("the archive has a base", func(*node.Node) error {
		a, err := archive.Open(ctx, archiver.Folder)
		if err == nil {
			_, err = a.Plan(ctx, time.Time{})
		}
		return err
	})
	return archiver.Folder, func(at *node.Node) error {
		stop()
		running.Wait()
		return s.endArchive(at)
	}
}

// endArchive tells the cluster that its archive, if it has one, is no longer written.
func (s *scene) endArchive(at *node.Node) error {
	client := s.c.BackupClientOf(at)
	view, err := client.ConfirmedStandby(s.t.Context())
	if err != nil || view.Archive == nil {
		return err
	}
	return client.EndRounds(s.t.Context(), rounds.Cursor{Archive: view.Archive.ID})
}

// supersede tells the cluster that another one has taken its archive over, as its archiver would. The operator then decides
// for this cluster after all.
func supersede(s *scene) {
	_, end := s.startArchiver()
	s.do("supersede the cluster", func(at *node.Node) error {
		client := s.c.BackupClientOf(at)
		view, err := client.ConfirmedStandby(s.t.Context())
		if err != nil || view.SupersededBy != "" {
			return err
		}
		if view.Archive == nil {
			return errors.New("the cluster knows of no archive")
		}
		_, err = client.Supersede(s.t.Context(), admin.SupersedeRequest{Archive: view.Archive.ID, Segment: view.Archive.Segment + 1000, By: "another"})
		return err
	})
	s.postAtHeal("/v1/standby/promote", admin.PromoteRequest{WithoutArchive: true, Stopped: true, AcceptLoss: true})
	s.atHeal("end the archive", end)
}

// switchOver moves to a new cluster. Callers find no member from the end of the old one to the promotion.
func switchOver(s *scene) {
	s.c.SwitchOver()
	s.newest = nil
	s.mu.Lock()
	s.members = s.c.Nodes()
	s.mu.Unlock()
	s.state()
	s.do("end the archive", s.endArchive) // the new primary has taken it over, and is degraded after a minute without an archiver
}
