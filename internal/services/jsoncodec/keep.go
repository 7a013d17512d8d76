package jsoncodec

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/services/gobtypes"
)

// Report names the fields of a stored value that its type lacks, as in Owner.Name, Prices.*.Tax or Lines[].Color.
// Each list has at most maxNamed.
type Report struct {
	Kept   []string
	Set    []string // those of Kept that are not zero
	AtRisk []string // those of Kept that are in items of lists
	Pinned []string // those of AtRisk that would be Erased if their item were changed
	Lost   []string
	Erased []string // those of Lost that are set, in a part that the program has not removed
}

const maxNamed = 8

func addName(names []string, name string) []string {
	if len(names) == maxNamed || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// Keep returns the encoded value next, with the fields that the type lacks of the value stored, which it replaces. A number
// that an interface has rounded, and the program has not changed, gets its digits back.
func (s *Shape) Keep(c Codec, next, stored []byte) ([]byte, Report) {
	if v, ok := c.(*Versioned); ok {
		whole, report := s.Keep(nil, v.ifCurrent(next), v.ifCurrent(stored))
		return v.mark(whole), report
	}
	if c != nil && gobtypes.Is(stored) {
		dropped := s.DroppedFromGob(stored, next)
		report := Report{Lost: dropped[:min(len(dropped), maxNamed)]}
		if len(dropped) > 0 && gobtypes.ValueSize(s.known(c, stored)) < gobtypes.ValueSize(stored) {
			report.Erased = report.Lost
		}
		return next, report
	}
	if sameOutline(next, stored) && !s.mayRound(stored) && !s.cuts(stored) {
		return next, Report{}
	}
	g := s.newGrafter(c, next)
	g.take(stored, s.known(c, stored))
	return g.finish()
}

// Unknown returns a stored value without the fields that the type lacks, and their names.
func (s *Shape) Unknown(c Codec, stored []byte) (known []byte, names []string) {
	known = s.known(c, stored)
	_, report := s.Keep(c, known, stored)
	return known, append(report.Kept, report.Lost...)
}

// Unread names what decoding a stored value loses: the fields that are set and that the type lacks, and a number that
// an interface rounds.
func (s *Shape) Unread(c Codec, stored []byte) []string {
	_, report := s.Keep(c, s.known(c, stored), stored)
	names := report.Set
	for _, name := range append(report.Lost, s.Rounded(c, stored)) {
		if name != "" {
			names = addName(names, name)
		}
	}
	return names
}

// CheckChange fails if a stored value has a field that Keep would report as Erased after some change.
func (s *Shape) CheckChange(c Codec, stored []byte) error {
	_, report := s.Keep(c, s.known(c, stored), stored)
	return s.WouldLose(append(report.Erased, report.Pinned...))
}

// WouldLose describes a write that cannot keep these fields, with its remedies; nil if there are none.
func (s *Shape) WouldLose(fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	return fmt.Errorf("a write would lose the field %s, which this program does not know. If it was removed on purpose, %s. "+
		"Otherwise run a release that has it on all nodes", strings.Join(fields, " or "), s.HowToRetire(fields...))
}

// KeepOfBoth is Keep for a value that the program has merged from two. It cannot know the rule of a field that it
// lacks. Where both have one, it goes with the version that has won the merge, or else with preferred.
func (s *Shape) KeepOfBoth(c Codec, merged, preferred, other []byte) []byte {
	if v, ok := c.(*Versioned); ok {
		return v.mark(s.KeepOfBoth(nil, v.ifCurrent(merged), v.ifCurrent(preferred), v.ifCurrent(other)))
	}
	if sameOutline(merged, preferred) && sameOutline(merged, other) {
		return merged
	}
	knownPreferred, knownOther := s.known(c, preferred), s.known(c, other)
	if bytes.Equal(knownOther, merged) && !bytes.Equal(knownPreferred, merged) {
		preferred, other = other, preferred
		knownPreferred, knownOther = knownOther, knownPreferred
	}
	g := s.newGrafter(c, merged)
	g.take(preferred, knownPreferred)
	fromPreferred := len(g.grafts)
	g.take(other, knownOther)
	if fromPreferred > 0 && fromPreferred == len(g.grafts) && bytes.Equal(knownPreferred, merged) {
		preferred, _ = s.withoutRetired(preferred)
		return preferred // in the order of the release that wrote it, since replicas compare bytes
	}
	whole, _ := g.finish()
	return whole
}

// LostInMerge names the unknown fields of a version that the result of KeepOfBoth lacks.
func (s *Shape) LostInMerge(c Codec, merged, version []byte) []string {
	if v, ok := c.(*Versioned); ok {
		return s.LostInMerge(nil, v.ifCurrent(merged), v.ifCurrent(version))
	}
	if c != nil && gobtypes.Is(version) {
		return s.DroppedFromGob(version, merged)
	}
	if sameOutline(merged, version) && !s.cuts(version) {
		return nil
	}
	_, report := s.Keep(c, s.known(c, merged), version)
	// A release that knows a field may have changed its item, which the other version then brings whole.
	return slices.DeleteFunc(report.Lost, func(path string) bool {
		left := s.countUnknown(c, merged, path)
		return left > 0 && left >= s.countUnknown(c, version, path)
	})
}

// countUnknown returns in how many places a value has the unknown field of that path.
func (s *Shape) countUnknown(c Codec, value []byte, path string) (n int) {
	known := s.known(c, value)
	g := s.newGrafter(c, known)
	g.take(value, known)
	for _, added := range g.grafts {
		if added.path == path {
			n++
		}
	}
	return n
}
