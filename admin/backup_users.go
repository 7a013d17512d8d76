package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// BackupUser is a user as a backup holds it. A name without a role is one that was removed.
type BackupUser struct {
	Name      string    `json:"name"`
	Role      string    `json:"role,omitempty"`
	Buckets   []string  `json:"buckets,omitempty"`
	Services  []string  `json:"services,omitempty"`
	TokenHash []byte    `json:"token_hash,omitempty"` // SHA-256
	Issued    time.Time `json:"issued,omitzero"`      // when its token was made
	Removed   time.Time `json:"removed,omitzero"`     // certificates of that name that were valid by then are revoked
}

// BackupUsers is the answer to GET /v1/backup/users.
type BackupUsers struct {
	Users []BackupUser `json:"users"` // by name
}

// UserToRestore is a BackupUser in a request.
type UserToRestore BackupUser

// UsersToRestore is the body of POST /v1/restore/users.
type UsersToRestore struct {
	Users []UserToRestore `json:"users"`
	// Replace also replaces and removes the users that the cluster knows, but never the caller.
	Replace bool `json:"replace,omitempty"`
}

// RestoredUsers is the answer to POST /v1/restore/users.
type RestoredUsers struct {
	Kept []string `json:"kept"` // the names that the cluster knew with another token or role, or as removed: they stay so
}

// userBackups is implemented by a Node that can back up and restore its cluster's users.
type userBackups interface {
	BackupUsers(ctx context.Context) ([]BackupUser, error)
	RestoreUsers(ctx context.Context, users []UserToRestore) (kept []string, err error)
}

// userReplacer is a Node whose users can follow those of another cluster.
type userReplacer interface {
	ReplaceUsers(ctx context.Context, users []UserToRestore, except string) (kept []string, err error)
}

func (a *api) userBackups() (userBackups, error) {
	if node := a.can.userBackups; node != nil {
		return node, nil
	}
	return nil, wire.Errorf(wire.NotSupported, "this node cannot back up or restore users")
}

func (a *api) getBackupUsers(r *http.Request) (any, error) {
	node, err := a.userBackups()
	if err != nil {
		return nil, err
	}
	users, err := node.BackupUsers(r.Context())
	return BackupUsers{orEmpty(users)}, err
}

func (a *api) postRestoreUsers(r *http.Request, body UsersToRestore) (any, error) {
	names := make([]string, len(body.Users))
	for i := range body.Users {
		names[i] = body.Users[i].Name
	}
	callerOf(r).body = names // the audit log gets no hashes
	node, err := a.userBackups()
	if err != nil {
		return nil, err
	}
	if body.Replace {
		replacer := a.can.userReplacer
		if replacer == nil {
			return nil, wire.Errorf(wire.NotSupported, "this node cannot replace users")
		}
		kept, err := replacer.ReplaceUsers(r.Context(), body.Users, callerOf(r).session.Name())
		return RestoredUsers{orEmpty(kept)}, err
	}
	kept, err := node.RestoreUsers(r.Context(), body.Users)
	return RestoredUsers{orEmpty(kept)}, err
}
