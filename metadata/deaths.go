package metadata

import "strings"

// A member tells the others which handlers were running when its earlier processes ended. It does so in Member.Caps, which
// every version stores and older ones ignore.
const deathPrefix = "died:"

func isDeath(claim string) bool { return strings.HasPrefix(claim, deathPrefix) }

// Deaths returns the Config.Deaths with which m was last started.
func (m *Member) Deaths() (all []string) {
	for _, claim := range m.Caps {
		if death, ok := strings.CutPrefix(claim, deathPrefix); ok {
			all = append(all, death)
		}
	}
	return all
}
