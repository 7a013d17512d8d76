package backupclient

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/ringcore/ringcore/admin"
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

// ReplaceUsers also changes and removes users, so that they are as in users. It calls note for those that stay.
func (c *Client) ReplaceUsers(ctx context.Context, users json.RawMessage, note func(format string, args ...any)) error {
	return c.sendUsers(ctx, users, true, note)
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
