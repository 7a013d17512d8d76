package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Role is a level of access. Admin includes all others, and Write includes Read. Write does not include Worker, because a
// task may run Internal commands.
type Role string

// The roles.
const (
	Read  Role = "read"
	Write Role = "write"
	Admin Role = "admin"

	Worker Role = "worker"
)

// ParseRole returns the role of that name.
func ParseRole(name string) (Role, error) {
	if !Role(name).known() {
		return "", wire.Errorf(wire.BadRequest, "unknown role %.64q: the roles are read, write, admin and worker", name)
	}
	return Role(name), nil
}

func (r Role) known() bool { return r == Read || r == Write || r == Admin || r == Worker }

// includes reports whether r may do all that other may.
func (r Role) includes(other Role) bool {
	return other.known() && (r == other || r == Admin || r == Write && other == Read)
}

// and returns the role that both r and other include; "" if there is none.
func (r Role) and(other Role) Role {
	switch {
	case r.includes(other):
		return other
	case other.includes(r):
		return r
	}
	return ""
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

	beforeUsers bool // a certificate counts although the node knows no users yet
}

// Public is met by everyone, also without credentials.
func Public() Need { return Need{scope: scopePublic} }

// AnyUser is met by every authenticated caller, except for workers.
func AnyUser() Need { return Need{scope: scopeUser, role: Read} }

// Bucket needs role on one bucket of the key/value service.
func Bucket(role Role, name string) Need { return Need{scope: scopeBucket, role: role, name: name} }

// Service needs role on all data of a service.
func Service(role Role, name string) Need { return Need{scope: scopeService, role: role, name: name} }

// ClusterAdmin needs an administrator who is not limited to buckets or services.
func ClusterAdmin() Need { return Need{scope: scopeCluster, role: Admin} }

// Founder is ClusterAdmin for the one request that precedes the cluster, and so its users and revocations.
func Founder() Need { return Need{scope: scopeCluster, role: Admin, beforeUsers: true} }

// String completes the sentence "this needs ...".
func (n Need) String() string {
	switch n.scope {
	case scopePublic:
		return "no credentials"
	case scopeUser:
		return "role read, write or admin"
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
	if g.Role == Worker && len(g.Buckets) > 0 {
		return wire.Errorf(wire.BadRequest, "the role worker has no use for buckets: name the services whose tasks it runs")
	}
	for _, name := range slices.Concat(g.Buckets, g.Services) {
		if name == "" || !utf8.ValidString(name) {
			return wire.Errorf(wire.BadRequest, "cannot grant access to %.64q: the name of a bucket or service must be UTF-8 and not empty", name)
		}
	}
	stored := g.Stored()
	names := slices.Concat(stored.Buckets, stored.Services)
	size := 0
	for _, name := range names {
		size += len(name)
	}
	if len(names) > maxNames || size > maxNameBytes {
		return wire.Errorf(wire.BadRequest, "a user may have %d buckets and services, whose names are %d bytes in all: add several users", maxNames, maxNameBytes)
	}
	return nil
}

// meets is the access rule.
func (g *Grant) meets(n Need) bool {
	if !g.Role.includes(n.role) {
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

// Users are a cluster's users by name. The map is never changed, only replaced.
type Users map[string]User

// User is what the metadata holds under a user's name. Of a removed user only
// Removed is left. Times are Unix milliseconds.
type User struct {
	Grant            // as Grant.Stored has returned it
	TokenHash []byte `json:"token_hash,omitempty"`
	Issued    int64  `json:"issued,omitempty"`  // when the token was made
	Removed   int64  `json:"removed,omitempty"` // certificates that were valid by then are revoked
}

// Exists reports whether u was added and not removed since.
func (u User) Exists() bool { return u.Role != "" }

// Anonymous is the name of callers without credentials, where those are served.
const Anonymous = "anonymous"

// DefaultName is the name that Redis clients send when they have only a password.
const DefaultName = "default"

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// CheckName reports whether a user may have that name.
func CheckName(name string) error {
	switch {
	case strings.HasPrefix(name, tokenPrefix): // not repeated: it may be a token
		return wire.Errorf(wire.BadRequest, "a user's name cannot begin with %s, as tokens do", tokenPrefix)
	case !validName.MatchString(name):
		return wire.Errorf(wire.BadRequest, "invalid user name %.80q: use 1 to 64 letters, digits and . _ @ -, beginning with a letter or digit", name)
	case name == Anonymous || name == DefaultName:
		return wire.Errorf(wire.BadRequest, "the user name %s is reserved: choose another", name)
	}
	return nil
}

// A token is "rct_NAME_SECRET". The secret has at least 128 random bits, so a fast
// hash without salt protects it.
const tokenPrefix = "rct_"

// NewToken draws a token for a user and returns it with the hash to store.
func NewToken(name string) (token string, hash []byte) {
	token = tokenPrefix + name + "_" + rand.Text()
	return token, hashToken(token)
}

func hashToken(token string) []byte {
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}

// tokenUser is the user that a token claims to belong to; empty if it is no token.
func tokenUser(token string) string {
	rest, ok := strings.CutPrefix(token, tokenPrefix)
	if user, _, found := strings.CutLast(rest, "_"); ok && found {
		return user
	}
	return ""
}

// tokenPattern matches users' tokens, and the join tokens of package certs.
var tokenPattern = regexp.MustCompile(tokenPrefix + `[A-Za-z0-9._@-]+_[A-Z2-7]{26,}|rcjoin1_[\w-]+`)

// Redact replaces the tokens in text, which may repeat what somebody typed in the wrong place.
func Redact(text string) string { return tokenPattern.ReplaceAllLiteralString(text, "TOKEN") }
