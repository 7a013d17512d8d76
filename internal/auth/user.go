package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"regexp"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Users are a cluster's users by name. The map is never changed, only replaced.
type Users map[string]User

// User is what the metadata holds under a user's name. Of a removed user only
// Removed is left. Times are Unix milliseconds.
type User struct {
	Grant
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
	if end := strings.LastIndexByte(rest, '_'); ok && end > 0 {
		return rest[:end]
	}
	return ""
}

// tokenPattern matches users' tokens, and the join tokens of package certs.
var tokenPattern = regexp.MustCompile(tokenPrefix + `[A-Za-z0-9._@-]+_[A-Z2-7]{26,}|rcjoin1_[\w-]+`)

// Redact replaces the tokens in text, which may repeat what somebody typed in the wrong place.
func Redact(text string) string { return tokenPattern.ReplaceAllLiteralString(text, "TOKEN") }
