package leaders

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability marks the members that obey leader zones. An older leader would hand back to the first slot, so the zones
// are in force only while all members have it.
const Capability = "leader-zones"

// subject begins the setting among the members' notes. Each member repeats the latest choices: see membercaps.Orders.
//
//	note:leader-zones:{"committed":{"epoch":7,"zones":["a","b"]},"staged":{"epoch":7,"cleared":true}}
const subject = "leader-zones"

// Member is a member that has not left.
type Member struct {
	ID     ring.NodeID
	Zone   string
	Caps   []string // as in the metadata
	Staged bool     // its join is only staged, so it has no replica and cannot lead
}

// Obeys reports whether m has the Capability.
func (m Member) Obeys() bool {
	version, _ := membercaps.Newest(m.Caps, Capability)
	return version > 0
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
func Read(members []Member) Setting {
	orders := make(membercaps.Orders[Setting])
	for _, m := range members {
		orders.Read(m.Caps, membercaps.Note, parseSetting)
	}
	return orders[subject]
}

// InForce is Read if all members that can lead obey the setting, and else the zero Setting.
func InForce(members []Member) Setting {
	if slices.ContainsFunc(members, func(m Member) bool { return !m.Staged && !m.Obeys() }) {
		return Setting{}
	}
	return Read(members)
}

// Later returns the later of each choice.
func (s Setting) Later(other Setting) Setting {
	return Setting{Committed: s.Committed.later(other.Committed), Staged: s.Staged.later(other.Staged)}
}

// Notes returns s for a member to publish: nothing if no choice was ever given.
func (s Setting) Notes() []string {
	if s.Committed.Epoch == 0 && s.Staged.Epoch == 0 {
		return nil
	}
	return []string{s.Text(subject)}
}

// Text implements membercaps.Order.
func (s Setting) Text(subject string) string {
	encoded, _ := json.Marshal(s) // strings and numbers never fail
	return subject + ":" + string(encoded)
}

func parseSetting(text string) (string, Setting, bool) {
	encoded, found := strings.CutPrefix(text, subject+":")
	if !found {
		return "", Setting{}, false
	}
	var s Setting
	err := json.Unmarshal([]byte(encoded), &s)
	return subject, s, err == nil
}
