// Package schema is what a release of a typed service can read: its state, its maps and its deferred calls. Package
// typed fills it in, and packages check and migrate use it.
package schema

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/ringcore/ringcore/vnodes"
)

// Schema describes one release of a service. Its functions run an author's code.
type Schema struct {
	Invalid error // why a node would refuse the service

	State  func(key, value []byte) error       // decodes a record; nil if their type is not known
	Maps   map[string]func(value []byte) error // by name, each decodes an entry
	Checks map[string]func(*vnodes.Tx) error   // by the name of a map; see typed.Map.Check
	Call   func(isTask bool, body []byte) error

	// These warn of the fields that a readable value or call has and the release ignores. mapName is nil for a record.
	Unread     func(mapName *string, value []byte) []string
	UnreadArgs func(isTask bool, body []byte) []string

	// Loss says what a change of a readable value could not keep; nil if nothing. mapName is nil for a record.
	Loss func(mapName *string, value []byte) error

	Doubts []string // about the types, whatever is stored

	Versions []string // what has a version after the first, such as "state v2", in a fixed order
	Retired  []string // what has retired fields, such as "state without Note", in a fixed order
	// Declared reports whether the type of a value is known, so that it is rewritten if it is old. mapName is nil for a record.
	Declared func(mapName *string, value []byte) bool
	Old      []byte // the coverage query that lists a walk.Visit for each value of another version or with a retired field
}

// Declarer is a vnode that is written with package typed.
type Declarer interface{ DeclaredSchema() Schema }

// Of returns the schema of a service; false if it is not written with package typed.
func Of(s vnodes.Service) (Schema, bool) {
	if s.New == nil {
		return Schema{}, false
	}
	typed, ok := s.New(0).(Declarer)
	if !ok {
		return Schema{}, false
	}
	return typed.DeclaredSchema(), true
}

// CapabilityPrefix begins the Capability of every release of a service.
func CapabilityPrefix(service string) string {
	if len(service) > 40 { // a capability's name has at most 63 bytes
		service = fmt.Sprintf("%.32s.%08x", service, crc32.ChecksumIEEE([]byte(service)))
	}
	return service + ".versions-"
}

// Capability names the capability that is in use while all members store a service's values in the same versions.
func Capability(service string, versions []string) string {
	sum := crc32.ChecksumIEEE([]byte(strings.Join(versions, "\n")))
	return fmt.Sprintf("%s%08x", CapabilityPrefix(service), sum)
}

// retiredSuffix gives retired fields a Capability of their own, since a change of the other fills all indexes anew.
const retiredSuffix = ".retired"

// Capabilities returns those that all members must have before the service is migrated to s.
func (s *Schema) Capabilities(service string) (names []string) {
	if len(s.Versions) > 0 {
		names = append(names, Capability(service, s.Versions))
	}
	if len(s.Retired) > 0 {
		names = append(names, Capability(service+retiredSuffix, s.Retired))
	}
	return names
}

// CapabilitiesOf returns the Capabilities of a member's release.
func CapabilitiesOf(m Member, service string) (names []string) {
	for _, subject := range []string{service, service + retiredSuffix} {
		if name := CapabilityOf(m, subject); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Member is the capabilities of a metadata.Member.
type Member interface {
	Names() []string
	Can(name string) int
}

// CapabilityOf returns the Capability that a member has for a service; empty if none.
func CapabilityOf(m Member, service string) string {
	for _, name := range m.Names() {
		if strings.HasPrefix(name, CapabilityPrefix(service)) && m.Can(name) > 0 {
			return name
		}
	}
	return ""
}
