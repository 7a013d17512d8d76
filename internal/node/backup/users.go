package backup

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
)

// BackupUsers returns the users with the hashes of their tokens, and the names that were removed.
func (src *Source) BackupUsers(context.Context) ([]admin.BackupUser, error) {
	c, err := src.node.Cluster()
	if err != nil {
		return nil, err
	}
	moment := func(millis int64) (t time.Time) {
		if millis != 0 {
			t = time.UnixMilli(millis).UTC()
		}
		return t
	}
	users := c.Meta.State().Users
	var list []admin.BackupUser
	for _, name := range slices.Sorted(maps.Keys(users)) {
		u := users[name]
		list = append(list, admin.BackupUser{
			Name: name, Role: string(u.Role), Buckets: u.Buckets, Services: u.Services,
			TokenHash: u.TokenHash, Issued: moment(u.Issued), Removed: moment(u.Removed),
		})
	}
	return list, nil
}
