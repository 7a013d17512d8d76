package membercaps

import (
	"iter"
	"slices"
	"strings"
)

// Kind is the prefix of an entry that is no Claim. The text that follows belongs to the type or field named here.
type Kind string

// The kinds.
const (
	Hold     Kind = "hold:"     // the name of a capability that the member holds back
	Services Kind = "services:" // metadata.Inventory
	Slow     Kind = "slow:"     // metadata.Slowness
	Died     Kind = "died:"     // metadata.Config.Deaths
	Pause    Kind = "calls:"    // Orders that pause or resume deferred calls
	Note     Kind = "note:"     // metadata.Config.Notes: Orders about leader zones and indexes
)

// Avoided is the text of the Slow entry by which a member asks others to lead and coordinate in its place.
const Avoided = "avoided"

// Read yields the texts of the entries of kind k.
func (k Kind) Read(caps []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, entry := range caps {
			text, found := strings.CutPrefix(entry, string(k))
			if found && !yield(text) {
				return
			}
		}
	}
}

// Has reports whether caps has an entry of kind k with that text.
func (k Kind) Has(caps []string, text string) bool { return slices.Contains(caps, string(k)+text) }

// Append appends an entry of kind k for each text.
func (k Kind) Append(caps []string, texts ...string) []string {
	for _, text := range texts {
		caps = append(caps, string(k)+text)
	}
	return caps
}

// Replace returns a copy of caps whose only entries of kind k are the texts, at its end.
func (k Kind) Replace(caps, texts []string) []string { return k.Append(without(caps, k), texts...) }

// Capabilities returns a copy of caps with only what it says about capabilities: its claims and holds. Entries of a
// kind that this release does not know stay too.
func Capabilities(caps []string) []string { return without(caps, Services, Slow, Died, Pause, Note) }

func without(caps []string, kinds ...Kind) []string {
	return slices.DeleteFunc(slices.Clone(caps), func(entry string) bool {
		return slices.ContainsFunc(kinds, func(k Kind) bool { return strings.HasPrefix(entry, string(k)) })
	})
}
