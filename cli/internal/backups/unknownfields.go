package backups

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
)

// inheritUnknownFields gives the restored services the setting unknown-fields that they had. Where it does not, it
// prints the command: a service that is in use keeps its own setting, and the backups of releases 5 and 6 look alike.
func (a *app) inheritUnknownFields(ctx context.Context, api *base.APIClient, f *backupFlags, restored []restore.Forecast) error {
	var view admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &view); err != nil {
		return err
	}
	for _, here := range view.Services {
		i := slices.IndexFunc(restored, func(s restore.Forecast) bool { return s.Service == here.Name })
		if i < 0 || here.UnknownFields == "" {
			continue
		}
		advice, err := f.inheritSetting(ctx, api, &here, restored[i].UnknownFields)
		if err != nil {
			return unfinished("nothing was restored: set unknown-fields of service "+here.Name, err, "try again when ringcore cluster status is healthy")
		}
		if advice != "" {
			a.Note("%s", a.Addressed(fmt.Sprintf("service %s has unknown-fields=%s here; %s", here.Name, here.UnknownFields, advice)))
		}
	}
	return nil
}

// inheritSetting sets a service's unknown-fields to was, or returns what is left to the operator.
func (f *backupFlags) inheritSetting(ctx context.Context, api *base.APIClient, here *admin.BackupService, was string) (advice string, _ error) {
	switch {
	case was == "" && here.UnknownFields == unknownfields.Refuse:
		return "if the backup is of release 5 or earlier, run " + unknownfields.Command(here.Name, unknownfields.Warn), nil
	case !unknownfields.Valid(was) || was == here.UnknownFields:
		return "", nil
	case f.merge || f.keys.Some():
		return "for the backup's setting, run " + unknownfields.Command(here.Name, was), nil
	}
	err := f.client(api, new(base.Progress)).SetUnknownFields(ctx, here.Name, was)
	if backupclient.HasCode(err, wire.NotSupported) {
		return "for the backup's setting, upgrade all nodes, end any --hold of metadata, and run " + unknownfields.Command(here.Name, was), nil
	}
	return "", err
}
