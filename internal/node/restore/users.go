package restore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/metadata"
)

// RestoreUsers adds the users and revocations whose names the cluster does not know. So an old backup neither brings
// back a token that was replaced or revoked, nor locks out whoever restores it.
func (t *Target) RestoreUsers(ctx context.Context, users []admin.UserToRestore) (kept []string, err error) {
	c, err := t.node.Cluster()
	if err != nil {
		return nil, err
	}
	if err := c.Confirm(ctx); err != nil {
		return nil, err
	}
	var commands []metadata.Command
	known := c.Meta.State().Users
	for _, u := range users {
		grant := auth.Grant{Role: auth.Role(u.Role), Buckets: u.Buckets, Services: u.Services}
		if err := checkBackupUser(&u, &grant); err != nil {
			return nil, err
		}
		have := known[u.Name]
		if have.Exists() || have.Removed > max(u.Removed.UnixMilli(), 0) {
			if have.Role != grant.Role || !bytes.Equal(have.TokenHash, u.TokenHash) {
				kept = append(kept, u.Name)
			}
			continue
		}
		if !u.Removed.IsZero() {
			commands = append(commands, metadata.RemoveUser(u.Name, u.Removed))
		}
		if u.Role != "" {
			commands = append(commands, metadata.AddUser(u.Name, grant, u.TokenHash, u.Issued))
		}
	}
	for _, cmd := range commands {
		if err := c.Meta.Propose(ctx, cmd); err != nil {
			return nil, err
		}
	}
	c.AwaitEpoch(ctx)
	return kept, nil
}

func checkBackupUser(u *admin.UserToRestore, grant *auth.Grant) error {
	if err := auth.CheckName(u.Name); err != nil || u.Role == "" {
		return err
	}
	if len(u.TokenHash) != sha256.Size {
		return wire.Errorf(wire.BadRequest, "the token hash of user %s has %d bytes, not %d", u.Name, len(u.TokenHash), sha256.Size)
	}
	return grant.Check()
}

// ReplaceUsers makes the named users as they are in users, for a standby. It keeps the one called except, so that a
// importer does not lock itself out, and a user that was removed here after its token was made.
func (t *Target) ReplaceUsers(ctx context.Context, users []admin.UserToRestore, except string) (kept []string, err error) {
	c, err := t.node.Cluster()
	if err != nil {
		return nil, err
	}
	if err := c.Confirm(ctx); err != nil {
		return nil, err
	}
	var commands []metadata.Command
	known := c.Meta.State().Users
	for _, u := range users {
		grant := auth.Grant{Role: auth.Role(u.Role), Buckets: u.Buckets, Services: u.Services}
		if err := checkBackupUser(&u, &grant); err != nil {
			return nil, err
		}
		have := known[u.Name]
		changes := userChanges(have, &u, grant)
		removedHere := !have.Exists() && have.Removed > max(u.Issued.UnixMilli(), u.Removed.UnixMilli())
		if len(changes) > 0 && (u.Name == except || removedHere) {
			kept = append(kept, u.Name)
			continue
		}
		commands = append(commands, changes...)
	}
	for _, cmd := range commands {
		if err := c.Meta.Propose(ctx, cmd); err != nil {
			return nil, err
		}
	}
	c.AwaitEpoch(ctx)
	return kept, nil
}

// userChanges returns the commands that make have into want.
func userChanges(have auth.User, want *admin.UserToRestore, grant auth.Grant) []metadata.Command {
	removed := max(want.Removed.UnixMilli(), 0)
	sameGrant := have.Role == grant.Role && slices.Equal(have.Buckets, grant.Buckets) && slices.Equal(have.Services, grant.Services)
	if sameGrant && removed <= have.Removed {
		if !have.Exists() || bytes.Equal(have.TokenHash, want.TokenHash) {
			return nil
		}
		return []metadata.Command{metadata.RotateUser(want.Name, want.TokenHash, want.Issued)}
	}
	var changes []metadata.Command
	if have.Exists() || removed > have.Removed {
		changes = append(changes, metadata.RemoveUser(want.Name, time.UnixMilli(removed)))
	}
	if want.Role != "" {
		changes = append(changes, metadata.AddUser(want.Name, grant, want.TokenHash, want.Issued))
	}
	return changes
}
