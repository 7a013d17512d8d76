package admin

import (
	"regexp"
	"slices"
)

// A status keeps each warning once, as a Finding in StatusView.warned. The fields Warnings and Findings are two forms of
// that list.
//
// A status may also come without the list: it was decoded from JSON, or a program has written to Warnings, which older
// releases had alone. Such a status is read by readWarnings.

// Warn adds findings of the severity Warning to s, and their texts to s.Warnings.
func (s *StatusView) Warn(findings ...Finding) {
	warnings := s.warnings()
	for _, f := range findings {
		f.Severity = Warning
		warnings = append(warnings, f)
		s.Findings = append(s.Findings, f)
	}
	s.setWarnings(warnings)
}

// warnings returns a copy of the findings that s warns of.
func (s *StatusView) warnings() []Finding {
	if slices.Equal(s.Warnings, textsOf(s.warned)) {
		return slices.Clone(s.warned)
	}
	return readWarnings(s.Warnings, s.Findings)
}

// setWarnings replaces the findings that s warns of, and derives the field Warnings from them.
func (s *StatusView) setWarnings(warnings []Finding) {
	s.warned = warnings
	s.Warnings = textsOf(warnings)
}

// listFindings derives the field Findings, unless s is from a Node that does not have it.
func (s *StatusView) listFindings(warnings []Finding) {
	if s.Findings != nil {
		s.Findings = s.findingsWith(warnings)
	}
}

func textsOf(findings []Finding) (texts []string) {
	for _, f := range findings {
		texts = append(texts, f.Text)
	}
	return texts
}

// redactFindings leaves the keys that warnings quote in the field Warnings alone. The debug bundle of release 6 removes
// them only there.
func (s *StatusView) redactFindings() {
	warnings := s.warnings()
	for i := range warnings {
		warnings[i].Text = withoutQuotes(warnings[i].Text)
	}
	s.listFindings(warnings)
}

var quoted = regexp.MustCompile(`"(\\.|[^"\\])*("|$)`)

func withoutQuotes(text string) string { return quoted.ReplaceAllString(text, "…") }

// readWarnings recovers the findings of a status that has only its two public fields. JSON has a warning's whole text in
// one of them, and its kind and subject in the other. A text that no finding has is of the kind other.
func readWarnings(texts []string, findings []Finding) (warnings []Finding) {
	unused := slices.Clone(findings)
	for _, text := range texts {
		found := Finding{Kind: "other", Severity: Warning}
		redacted := withoutQuotes(text)
		matches := func(f Finding) bool { return f.Severity == Warning && (f.Text == text || f.Text == redacted) }
		if i := slices.IndexFunc(unused, matches); i >= 0 {
			found = unused[i]
			unused = slices.Delete(unused, i, i+1)
		}
		found.Text = text
		warnings = append(warnings, found)
	}
	return warnings
}
