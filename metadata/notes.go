package metadata

import "strings"

// notePrefix begins an entry of Member.Caps that has come from Config.Notes. Every version stores such entries, and
// older ones ignore them.
const notePrefix = "note:"

func isNote(claim string) bool { return strings.HasPrefix(claim, notePrefix) }

// Notes returns what m has published through Config.Notes.
func (m *Member) Notes() (notes []string) {
	for _, claim := range m.Caps {
		if note, ok := strings.CutPrefix(claim, notePrefix); ok {
			notes = append(notes, note)
		}
	}
	return notes
}
