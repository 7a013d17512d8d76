package auth

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Role is a level of access. Each includes those before it.
type Role string

// The roles.
const (
	Read  Role = "read"
	Write Role = "write"
	Admin Role = "admin"
)

// ParseRole returns the role of that name.
func ParseRole(name string) (Role, error) {
	if Role(name).rank() == 0 {
		return "", wire.Errorf(wire.BadRequest, "unknown role %.64q: the roles are read, write and admin", name)
	}
	return Role(name), nil
}

// rank orders the roles; it is 0 for an unknown one.
func (r Role) rank() int {
	switch r {
	case Read:
		return 1
	case Write:
		return 2
	case Admin:
		return 3
	}
	return 0
}

// scope is the kind of thing that an operation touches.
type scope uint8

const (
	scopeNone scope = iota
	scopePublic
	scopeUser
	scopeBucket
	scopeService
	scopeCluster
)

// Need is what an operation requires of its caller. Nobody meets the zero Need, so
// an operation without a rule is refused.
type Need struct {
	scope scope
	role  Role
	name  string // of the bucket or service
}

// Public is met by everyone, also without credentials.
func Public() Need { return Need{scope: scopePublic} }

// AnyUser is met by every authenticated caller.
func AnyUser() Need { return Need{scope: scopeUser, role: Read} }

// Bucket needs role on one bucket of the key/value service.
func Bucket(role Role, name string) Need { return Need{scopeBucket, role, name} }

// Service needs role on all data of a service.
func Service(role Role, name string) Need { return Need{scopeService, role, name} }

// ClusterAdmin needs an administrator who is not limited to buckets or services.
func ClusterAdmin() Need { return Need{scope: scopeCluster, role: Admin} }

// String completes the sentence "this needs ...".
func (n Need) String() string {
	switch n.scope {
	case scopePublic:
		return "no credentials"
	case scopeUser:
		return "any role"
	case scopeBucket:
		return fmt.Sprintf("role %s on bucket %.128q", n.role, n.name)
	case scopeService:
		return fmt.Sprintf("role %s on service %.128q", n.role, n.name)
	case scopeCluster:
		return "role admin on the whole cluster"
	}
	return "the identity of a node"
}

// Grant is a role and where it holds: on the named buckets and services, or
// everywhere if it names none.
type Grant struct {
	Role     Role     `json:"role,omitempty"`
	Buckets  []string `json:"buckets,omitempty"`
	Services []string `json:"services,omitempty"`
}

// Limits of a Grant: each is part of the metadata of every node.
const (
	maxNames     = 64
	maxNameBytes = 1 << 10 // of all names together
)

// Check reports what is wrong with g.
func (g *Grant) Check() error {
	if _, err := ParseRole(string(g.Role)); err != nil {
		return err
	}
	names, size := slices.Concat(g.Buckets, g.Services), 0
	for _, name := range names {
		if name == "" || !utf8.ValidString(name) {
			return wire.Errorf(wire.BadRequest, "cannot grant access to %.64q: the name of a bucket or service must be UTF-8 and not empty", name)
		}
		size += len(name)
	}
	if len(names) > maxNames || size > maxNameBytes {
		return wire.Errorf(wire.BadRequest, "a user may have %d buckets and services, whose names are %d bytes in all: add several users", maxNames, maxNameBytes)
	}
	return nil
}

// meets is the access rule.
func (g *Grant) meets(n Need) bool {
	if n.role.rank() == 0 || g.Role.rank() < n.role.rank() {
		return false
	}
	everywhere := len(g.Buckets) == 0 && len(g.Services) == 0
	switch n.scope {
	case scopeUser:
		return true
	case scopeBucket:
		return everywhere || slices.Contains(g.Buckets, n.name) || slices.Contains(g.Services, codec.Service)
	case scopeService:
		return everywhere || slices.Contains(g.Services, n.name)
	case scopeCluster:
		return everywhere
	}
	return false
}
