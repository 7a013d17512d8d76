package backupclient

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/backup/archive"
)

// usersPerRequest keeps a request below the limit of a JSON body, however long the users' grants are.
const usersPerRequest = 8

// Users returns the cluster's users and the hashes of their tokens, in the form that RestoreUsers takes.
func (c *Client) Users(ctx context.Context) (json.RawMessage, error) {
	var all admin.BackupUsers
	r := Request{Method: http.MethodGet, Path: "/v1/backup/users"}
	if err := c.Send(ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&all) }); err != nil {
		return nil, fmt.Errorf("read the users: %w", err)
	}
	return json.Marshal(all.Users)
}

// RestoreUsers adds the users that the cluster does not know. It calls note for those that it knows otherwise.
func (c *Client) RestoreUsers(ctx context.Context, users json.RawMessage, note func(format string, args ...any)) error {
	return c.sendUsers(ctx, users, false, note)
}

func (c *Client) sendUsers(ctx context.Context, users json.RawMessage, replace bool, note func(format string, args ...any)) error {
	var all []admin.UserToRestore
	if err := json.Unmarshal(users, &all); err != nil {
		return fmt.Errorf("read the backup's users: %w", err)
	}
	for some := range slices.Chunk(all, usersPerRequest) {
		body, err := json.Marshal(admin.UsersToRestore{Users: some, Replace: replace})
		if err != nil {
			return err
		}
		var done admin.RestoredUsers
		r := Request{Method: http.MethodPost, Path: "/v1/restore/users", Body: body}
		err = c.Retry(ctx, func() error {
			return c.Send(ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
		})
		if err != nil {
			return fmt.Errorf("restore the users: %w", err)
		}
		for _, name := range done.Kept {
			note("user %s has another token or role here, or was removed: that stays", name)
		}
	}
	return nil
}

// followUsers gives the cluster the users as of a segment, if the follower is to do that and they have changed.
func (f *Follower) followUsers(ctx context.Context, h *archive.Head) error {
	if !f.Users || f.usersIn != nil && *f.usersIn == h.UsersIn {
		return nil
	}
	users, err := f.Archive.Users(ctx, h)
	if err != nil {
		return err
	}
	if users == nil {
		f.warn("the archive has no users: run the primary's archiver with --users")
	} else {
		err = f.Client.sendUsers(ctx, users, true, func(format string, args ...any) { f.warn(fmt.Sprintf(format, args...)) })
	}
	if err == nil {
		f.usersIn = new(h.UsersIn)
	}
	return err
}

// followLastUsers is followUsers after a promotion by another command, which may have imported further segments.
func (f *Follower) followLastUsers(ctx context.Context) {
	if !f.Users {
		return
	}
	last, err := f.Archive.Last(ctx)
	if err == nil && last.UsersIn != 0 {
		err = f.followUsers(ctx, last)
	}
	if err != nil {
		f.warn("the last changes of users may be missing: " + err.Error())
	}
}
