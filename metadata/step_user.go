package metadata

import (
	"crypto/sha256"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
)

// Limits of State.Users, which every member holds whole.
const (
	maxUsers     = 1000
	maxUserNames = 10_000 // with those of removed users, which revoke certificates
)

// UserChange is the argument of the commands that change users.
type UserChange struct {
	Name      string     `json:"name"`
	Grant     auth.Grant `json:"grant,omitzero"`       // add
	TokenHash []byte     `json:"token_hash,omitempty"` // add, rotate
	At        int64      `json:"at"`                   // the proposer's wall clock, in ms
}

// AddUser adds a user. It is a Conflict if there is one of that name.
func AddUser(name string, grant auth.Grant, tokenHash []byte, now time.Time) Command {
	return Command{Op: opUserAdd, User: &UserChange{name, grant.Stored(), tokenHash, millis(now)}}
}

// RotateUser replaces a user's token.
func RotateUser(name string, tokenHash []byte, now time.Time) Command {
	return Command{Op: opUserRotate, User: &UserChange{Name: name, TokenHash: tokenHash, At: millis(now)}}
}

// RemoveUser revokes a user's token and certificates. Certificates are made offline,
// so the name need not be known.
func RemoveUser(name string, now time.Time) Command {
	return Command{Op: opUserRemove, User: &UserChange{Name: name, At: millis(now)}}
}

// user applies one of the three commands above.
func (s *State) user(op string, c *UserChange) (bool, error) {
	if c == nil || op != opUserRemove && len(c.TokenHash) != sha256.Size {
		return false, wire.Errorf(wire.BadRequest, "%s needs a user and the hash of its token", op)
	}
	if err := auth.CheckName(c.Name); err != nil {
		return false, err
	}
	u, known := s.Users[c.Name]
	if !known && len(s.Users) >= maxUserNames {
		return false, wire.Errorf(wire.Refused, "the cluster remembers %d user names, which is the limit: use the name of a removed user", maxUserNames)
	}
	switch op {
	case opUserAdd:
		if err := s.checkNewUser(c); err != nil {
			return false, err
		}
		u.Grant = c.Grant
		u.TokenHash = c.TokenHash
		u.Issued = c.At
	case opUserRotate:
		if !u.Exists() {
			return false, wire.Errorf(wire.Conflict, "there is no user %s", c.Name)
		}
		u.TokenHash = c.TokenHash
		u.Issued = c.At
	case opUserRemove:
		u = auth.User{Removed: max(u.Removed, c.At)}
	}
	s.Users = withEntry(s.Users, c.Name, u)
	return true, nil
}

func (s *State) checkNewUser(c *UserChange) error {
	if s.Users[c.Name].Exists() {
		return wire.Errorf(wire.Conflict, "user %s exists already", c.Name)
	}
	n := 0
	for _, u := range s.Users {
		if u.Exists() {
			n++
		}
	}
	if n >= maxUsers {
		return wire.Errorf(wire.Refused, "the cluster has %d users, which is the limit: remove one first", maxUsers)
	}
	return c.Grant.Check()
}
