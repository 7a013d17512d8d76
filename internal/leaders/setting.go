package leaders

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability marks the members that obey leader zones. An older leader would hand back to the first slot, so the zones
// are in force only while all members have it.
const Capability = "leader-zones"

// The setting is stored in the members' notes, which every release keeps and older ones ignore. So it never prevents a
// rollback. Each member repeats the latest choices, which thus outlast their author:
//
//	note:leader-zones:{"committed":{"epoch":7,"zones":["a","b"]},"staged":{"epoch":7,"cleared":true}}
const (
	notePrefix  = "leader-zones:"
	entryPrefix = "note:" + notePrefix
)

// Member is a member that has not left.
type Member struct {
	ID     ring.NodeID
	Zone   string
	Caps   []string // as in the metadata
	Staged bool     // its join is only staged, so it has no replica and cannot lead
}

// Obeys reports whether m has the Capability.
func (m Member) Obeys() bool {
	return slices.ContainsFunc(m.Caps, func(entry string) bool {
		version, found := strings.CutPrefix(entry, Capability+"=")
		return found && version != "0"
	})
}

// Choice is a list of zones that an operator has given.
type Choice struct {
	Epoch   ring.Epoch `json:"epoch"`           // of the State in which it was given; 0 if none was
	Zones   []string   `json:"zones,omitempty"` // sorted; empty if any zone may lead
	Cleared bool       `json:"cleared,omitempty"`
}

// Given reports whether there is a choice, which may be that of no zones.
func (c Choice) Given() bool { return c.Epoch > 0 && !c.Cleared }

// later returns the later choice. Of two that were given at once, all nodes pick the same.
func (c Choice) later(other Choice) Choice {
	order := cmp.Or(cmp.Compare(c.Epoch, other.Epoch), slices.Compare(c.Zones, other.Zones))
	if order > 0 || order == 0 && !c.Cleared {
		return c
	}
	return other
}

// Setting is the cluster's leader zones, and those of its plan.
type Setting struct {
	Committed Choice `json:"committed,omitzero"`
	Staged    Choice `json:"staged,omitzero"`
}

// Read returns the latest choices that any member has published.
func Read(members []Member) (s Setting) {
	for _, m := range members {
		for _, entry := range m.Caps {
			text, found := strings.CutPrefix(entry, entryPrefix)
			if !found {
				continue
			}
			var published Setting
			if err := json.Unmarshal([]byte(text), &published); err == nil {
				s = s.Merge(published)
			}
		}
	}
	return s
}

// InForce is Read if all members that can lead obey the setting, and else the zero Setting.
func InForce(members []Member) Setting {
	if slices.ContainsFunc(members, func(m Member) bool { return !m.Staged && !m.Obeys() }) {
		return Setting{}
	}
	return Read(members)
}

// Merge returns the later of each choice.
func (s Setting) Merge(other Setting) Setting {
	return Setting{Committed: s.Committed.later(other.Committed), Staged: s.Staged.later(other.Staged)}
}

// Notes returns s for a member to publish: nothing if no choice was ever given.
func (s Setting) Notes() []string {
	if s.Committed.Epoch == 0 && s.Staged.Epoch == 0 {
		return nil
	}
	text, _ := json.Marshal(s) // strings and numbers never fail
	return []string{notePrefix + string(text)}
}
