package backups

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// lackingVerdict ends restore --verify if the newest state lacks a service.
const lackingVerdict = "the files are undamaged, but lack writes of a service"

// unavailable returns the services that may have records, and that the node of view cannot read.
func unavailable(view *admin.BackupView) []admin.BackupService {
	return slices.DeleteFunc(slices.Clone(view.Services), func(s admin.BackupService) bool { return s.Unavailable == "" || s.Unused })
}

// bestSource returns api, or the client of a member that can read more services. It then replaces view by that member's.
func bestSource(ctx context.Context, api *base.APIClient, view *admin.BackupView) *base.APIClient {
	if len(unavailable(view)) == 0 {
		return api
	}
	all := *api
	all.Endpoints = slices.Clone(api.Endpoints)
	if err := all.KnowAll(ctx); err != nil {
		return api
	}
	best := api
	for _, endpoint := range all.Endpoints {
		member := *api
		member.Endpoints = []string{endpoint}
		var other admin.BackupView
		probe, cancel := context.WithTimeout(ctx, probeTime)
		err := member.Get(probe, "/v1/backup", nil, &other)
		cancel()
		sameServices := other.ClusterID == view.ClusterID && len(other.Services) >= len(view.Services)
		if err == nil && sameServices && len(unavailable(&other)) < len(unavailable(view)) {
			best = &member
			*view = other
		}
	}
	return best
}

// leaveOutUnavailable has a backup of all services go on without those that too few nodes run.
func (f *backupFlags) leaveOutUnavailable(view *admin.BackupView) {
	for _, s := range unavailable(view) {
		if f.services == nil && !f.leavesOut(s) {
			f.lacks = append(f.lacks, lack.Lack{Service: s.Name, Cause: s.Unavailable})
		}
	}
}

// leavesOut reports whether the backup does without a service. It never does without one that --service names.
func (f *backupFlags) leavesOut(s admin.BackupService) bool {
	if f.services != nil {
		return false
	}
	return s.Unused || slices.ContainsFunc(f.lacks, func(l lack.Lack) bool { return l.Service == s.Name })
}

var errServiceStarted = errors.New("a new service has begun to take writes")

// checkNoneStarted fails if a service has come into use since the start of a backup. The backup would have neither the
// messages that the service has received nor their effects.
func checkNoneStarted(ctx context.Context, client *backupclient.Client, start *admin.BackupView) error {
	var now admin.BackupView
	read := func(body io.Reader) error { return json.NewDecoder(body).Decode(&now) }
	err := client.Retry(ctx, func() error {
		return client.Send(ctx, backupclient.Request{Method: http.MethodGet, Path: "/v1/backup"}, read)
	})
	if err != nil {
		return err
	}
	for _, s := range now.Services {
		wasUsed := slices.ContainsFunc(start.Services, func(old admin.BackupService) bool { return old.Name == s.Name && !old.Unused })
		if !s.Unused && !wasUsed {
			return errServiceStarted
		}
	}
	return nil
}

// incompleteBackup fails if a backup lacks a service, so that no script goes on to delete the one before.
func incompleteBackup(set *backup.Set) error {
	if len(set.Lacks) == 0 {
		return nil
	}
	return base.Failf(base.ExitFailed, "keep the earlier backups, and make another when ringcore cluster status is healthy",
		"the backup has the other services, but lacks %s", lack.Text(set.Lacks))
}

func lacksAt(h *archive.Head) []lack.Lack { return rounds.Described(h.Meta).Lacks }

func (a *app) noteLacks(source string, lacks []lack.Lack) {
	if len(lacks) > 0 {
		a.Note("warning: %s lacks %s; %s", source, lack.Text(lacks), lack.Consequence)
	}
}

// checkLacks refuses to restore a service of which source lacks writes, unless that is accepted. instead is the way
// without a loss.
func (a *app) checkLacks(f *backupFlags, source string, lacks []lack.Lack, instead string) error {
	f.lacks = lacks
	chosen := func(l lack.Lack) bool { return f.services == nil || slices.Contains(f.services, l.Service) }
	if f.acceptLoss || !slices.ContainsFunc(lacks, chosen) {
		a.noteLacks(source, lacks)
		return nil
	}
	return base.Failf(base.ExitRefused, "choose other services with --service, or pass --accept-loss; or "+instead,
		"nothing was restored: %s lacks %s; %s", source, lack.Text(lacks), lack.Consequence)
}

// lastComplete advises the last moment up to h that lacks no service.
func (f *backupFlags) lastComplete(ctx context.Context, ar *archive.Archive, h *archive.Head) string {
	const none = "use another backup"
	for len(lacksAt(h)) > 0 {
		if h.MetaIn <= 1 {
			return none
		}
		var err error
		h, err = ar.Head(ctx, h.MetaIn-1)
		if err != nil || h.Base == nil {
			return none
		}
	}
	return "take all services back to the last complete moment: " + f.lineAt(ar.String(), h.Fixed)
}

// closedAdvice says what to do after a promotion that has closed the archive.
func (f *backupFlags) closedAdvice(ctx context.Context, ar *archive.Archive, skipped []lack.Skip) string {
	line := f.where.restoreLine(ar.String())
	if last, err := ar.Last(ctx); err == nil && last.Closed { // an archiver of release 6 may yet start the archive over
		line += " --at " + momentText(last.Fixed)
	}
	return "the archive is closed, since this cluster lacks a service: keep its files; " + strings.Join(lack.Remedy(skipped, line), "; ")
}

// noteOmissions warns of records that an operator may expect of a plan, and that it does not have: the writes since the
// archive was closed, and those that a chosen service had before it was removed.
func (a *app) noteOmissions(ctx context.Context, ar *archive.Archive, plan *archive.Plan, f *backupFlags) error {
	if closed := ar.CheckOpen(plan.To); closed != nil {
		a.Note("note: %v", closed)
	}
	if f.services == nil {
		return nil
	}
	heads, err := ar.Metas(ctx, plan)
	for i := 1; i < len(heads); i++ {
		for _, name := range restore.RemovedServices(heads[i-1].Meta, heads[i].Meta) {
			if slices.Contains(f.services, name) {
				earlier := backupFlags{where: f.where, paused: f.paused, acceptLoss: len(lacksAt(heads[i-1])) > 0}
				a.Note("warning: service %s was removed, so this moment has none of its earlier records; for those, run %s --service %s --merge",
					name, earlier.lineAt(ar.String(), heads[i-1].Fixed), name)
			}
		}
	}
	return err
}
