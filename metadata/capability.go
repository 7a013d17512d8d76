package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability is a feature that differs between software versions. Each member declares the range
// of its versions that it supports, and the cluster uses the newest that all support. Version 0
// means unsupported, and is assumed for a member that does not declare it.
type Capability struct {
	Name string // 1 to 63 of a-z 0-9 . _ -, a letter first

	// Oldest and Newest bound the versions that the node supports. With Oldest 0 it can run without
	// the feature.
	Oldest, Newest int

	// Lasting marks a feature that leaves data on disk or in a log, and so cannot be rolled back.
	// Once all members support a version, the leader commits it as in use, and nodes without it are
	// no longer admitted. Such a capability must never be removed, though its Oldest may rise. Any
	// other follows what the current members support.
	Lasting bool
}

// MetadataCapability is this package's capability. Its versions are the versions of Command and of State.Format. It is in
// use from the first command of a version on.
const MetadataCapability = "metadata"

// Metadata is this package's own capability. A member that does not name it is of the
// first version, which did not know of capabilities.
func Metadata() Capability {
	return Capability{Name: MetadataCapability, Oldest: CommandVersion, Newest: newestCommand, Lasting: true}
}

var capabilityName = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,62}$`)

// Check reports what is wrong with c.
func (c *Capability) Check() error {
	switch {
	case !capabilityName.MatchString(c.Name):
		return fmt.Errorf("capability %q: a name is 1 to 63 of a-z 0-9 . _ -, a letter first", c.Name)
	case c.Oldest < 0 || c.Newest < max(c.Oldest, 1):
		return fmt.Errorf("capability %s: versions %d to %d: the newest must be at least 1, and no less than the oldest", c.Name, c.Oldest, c.Newest)
	}
	return nil
}

// Claims is cs as a Member's Caps: "name=newest" or "name=oldest-newest", sorted.
func Claims(cs []Capability) []string {
	var claims []string
	for _, c := range cs {
		claims = append(claims, membercaps.Claim{Name: c.Name, Oldest: c.Oldest, Newest: c.Newest}.Entry())
	}
	slices.Sort(claims)
	return claims
}

// Can is the newest version of a capability that m says it can do.
func (m *Member) Can(name string) int {
	if newest, claimed := membercaps.Newest(m.Caps, name); claimed {
		return newest
	}
	if name == MetadataCapability {
		return CommandVersion
	}
	return 0
}

// Names returns the capabilities that m declares.
func (m *Member) Names() []string {
	var names []string
	for _, entry := range m.Caps {
		if c, ok := membercaps.ParseClaim(entry); ok {
			names = append(names, c.Name)
		}
	}
	return names
}

// claiming returns m with this package's capabilities added, if it declares no version of the metadata.
func claiming(m Member) Member {
	if _, claimed := membercaps.Newest(m.Caps, MetadataCapability); !claimed {
		m.Caps = append(Claims([]Capability{Metadata(), {Name: membercaps.LogReplacement, Newest: 1}}), m.Caps...)
		slices.Sort(m.Caps)
	}
	return m
}

// Common returns the newest version of a capability that all current members support. One that
// is down counts with its last declaration.
func (s *State) Common(name string) int {
	version, _ := s.common(name, "")
	return version
}

// common is Common without one member. It also returns the member that limits the version.
func (s *State) common(name string, without ring.NodeID) (version int, least *Member) {
	for i := range s.Members {
		m := &s.Members[i]
		if m.Gone() || m.ID == without {
			continue
		}
		if can := m.Can(name); least == nil || can < version {
			version = can
			least = m
		}
	}
	return version, least
}

// InUse is the version of c that the cluster goes by: 0 for none.
func (s *State) InUse(c Capability) int {
	switch {
	case c.Name == MetadataCapability:
		return s.Format
	case c.Lasting:
		return s.Used[c.Name]
	}
	return s.Common(c.Name)
}

// use takes note that a version of a lasting capability is in use from now on.
func (s *State) use(name string, version int) (bool, error) {
	if !capabilityName.MatchString(name) || name == MetadataCapability {
		return false, wire.Errorf(wire.BadRequest, "use: %q is no capability that can be put in use", name)
	}
	if version <= s.Used[name] {
		return false, nil
	}
	if can, least := s.common(name, ""); can < version {
		return false, wire.Errorf(wire.Conflict, "%s %d: %s can do %d", name, version, least.Name, can)
	}
	s.Used = withEntry(s.Used, name, version)
	return true, nil
}

// lacks describes a lasting capability in use that m does not support; empty if there is none.
func (s *State) lacks(m *Member) string {
	if s.Format < 2 {
		return "" // nothing is in use that the first version does not know
	}
	for _, name := range append([]string{MetadataCapability}, slices.Sorted(maps.Keys(s.Used))...) {
		used := s.InUse(Capability{Name: name, Lasting: true})
		if can := m.Can(name); can < used {
			return fmt.Sprintf("%s (version %s) can do %s %d, and the cluster uses %d for good: start it with a version that can, and without a --hold of that",
				m.Name, cmp.Or(m.Version, "unknown"), name, can, used)
		}
	}
	return ""
}

// fits returns why a node with m's capabilities cannot be a member, or "". The check that the
// others support m's oldest versions came with metadata version 2. It is skipped while version 1
// members exist, since they would not apply it.
func (s *State) fits(m *Member) string {
	if why := s.lacks(m); why != "" {
		return why
	}
	if can, _ := s.common(MetadataCapability, m.ID); can < 2 {
		return ""
	}
	for _, entry := range m.Caps {
		c, ok := membercaps.ParseClaim(entry)
		if !ok || c.Oldest == 0 {
			continue
		}
		if can, least := s.common(c.Name, m.ID); can < c.Oldest {
			return fmt.Sprintf("%s (version %s) needs %s %d, and %s (version %s) can do %d: %s, or start this one with a version between",
				m.Name, cmp.Or(m.Version, "unknown"), c.Name, c.Oldest, least.Name, cmp.Or(least.Version, "unknown"), can, least.remedy(c.Name))
		}
	}
	return ""
}

// adoptions are the commands that put lasting capabilities in use which all members have
// by now.
func (s *State) adoptions(cs []Capability) []Command {
	var use []Command
	for _, c := range cs {
		if c.Lasting && s.Adopts(c.Name) {
			use = append(use, useCommand(c.Name, s.Common(c.Name)))
		}
	}
	return use
}

// DeferredCapability stands for the hidden records of services, such as timers. kv has none, so a cluster that
// runs nothing else does not adopt it, and still admits older nodes.
const DeferredCapability = "deferred"

// DeliveryCapability stands for deliveries of messages that can be fenced, and that name the key which sends.
// From version 2 on, a message that a restore has brought back names its first ID.
const DeliveryCapability = "delivery"

// Adopts reports whether the leader is about to put a newer version of a lasting capability in use.
func (s *State) Adopts(name string) bool {
	switch {
	case s.Common(MetadataCapability) < 2: // there are members that would not know the command
		return false
	case s.Common(name) <= s.Used[name]:
		return false
	case name == DeferredCapability:
		return slices.ContainsFunc(s.Services(), func(svc Service) bool { return svc.Name != "kv" })
	}
	return name != MetadataCapability && name != ExactCapability && name != lack.WatermarksCapability // these wait for their first use
}
