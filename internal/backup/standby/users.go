package standby

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/internal/archive"
)

// importUsers gives the cluster the users as of a segment, if the importer is to do that and they have changed.
func (im *Importer) importUsers(ctx context.Context, h *archive.Head) error {
	if !im.Users || im.usersIn != nil && *im.usersIn == h.UsersIn {
		return nil
	}
	users, err := im.Archive.Users(ctx, h)
	if err != nil {
		return err
	}
	if users == nil {
		im.warn("the archive has no users: run the primary's archiver with --users")
	} else {
		err = im.Client.ReplaceUsers(ctx, users, func(format string, args ...any) { im.warn(fmt.Sprintf(format, args...)) })
	}
	if err == nil {
		im.usersIn = new(h.UsersIn)
	}
	return err
}

// importLastUsers is importUsers after a promotion by another command, which may have imported further segments.
func (im *Importer) importLastUsers(ctx context.Context) {
	if !im.Users {
		return
	}
	last, err := im.Archive.Last(ctx)
	if err == nil && last.UsersIn != 0 {
		err = im.importUsers(ctx, last)
	}
	if err != nil {
		im.warn("the last changes of users may be missing: " + err.Error())
	}
}
