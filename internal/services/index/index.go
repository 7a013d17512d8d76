package index

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// Bucket holds the terms. It keeps a term apart from a key of the same text.
	Bucket = "ringcore.index"
	// PostMethod is the command that takes a Post.
	PostMethod = "ringcore.index"
	// Ledgers is a key's map of its ledgers, by the name of the index. A purge spares it.
	Ledgers = "\x00terms"
)

// ID names one version of an index.
type ID struct {
	Service, Name string
	Version       uint
}

// Capability is declared by the members that maintain the index. It begins with as much of the name as is allowed.
func (id ID) Capability() string {
	readable := []byte(id.Service + "." + id.Name)
	for i, b := range readable {
		if (b < 'a' || b > 'z') && (b < '0' || b > '9') && b != '.' {
			readable[i] = '-'
		}
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%x %x %d", id.Service, id.Name, id.Version))
	return capabilityPrefix + fmt.Sprintf("%.44s.%x", readable, hash[:6])
}

const capabilityPrefix = "index."

// IsCapability reports whether a capability stands for an index.
func IsCapability(name string) bool { return strings.HasPrefix(name, capabilityPrefix) }

// Complete is the name for which Tx.Capability is 1 while the index may be read. No member can declare it.
func (id ID) Complete() string { return "complete:" + id.Capability() }

// Damaged is the name for which Tx.Capability is the number of the index's repair, while it needs one.
func (id ID) Damaged() string { return "damaged:" + id.Capability() }

// FillMethod names the coverage query that lists the keys whose ledgers are out of date, and the command that mends one.
func (id ID) FillMethod() string { return "\x00fill " + id.Name }

// FillBody is a call of either FillMethod.
func (id ID) FillBody() []byte { return append(wire.AppendString(nil, id.FillMethod()), "{}"...) }

// Entries is the name of a term's map.
func Entries(name string, version uint) string { return fmt.Sprintf("\x00index %d %s", version, name) }
