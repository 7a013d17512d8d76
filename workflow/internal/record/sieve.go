package record

import (
	"bytes"
	"strings"
	"time"
)

// Sieve rules runs out by their encoded headers, so that a search decodes only the few that may match. An empty field rules
// out none.
type Sieve struct {
	Workflow      string
	State         State
	Since, Before time.Time // of the start

	pieces [][]byte // of the JSON of the header's other fields
}

// RequireLabel rules out most runs that lack a label.
func (s *Sieve) RequireLabel(l Label) { s.requireMember(l.Name, l.Value) }

// RequireParent rules out most runs that have no parent with that key.
func (s *Sieve) RequireParent(key string) { s.requireMember("key", key) }

// requireMember asks for the text of a JSON member. Encoders differ in what they escape, and how, so it leaves out each
// character that one of them might.
func (s *Sieve) requireMember(name, value string) {
	const gap = 0
	blank := func(r rune) rune {
		if r < ' ' || strings.ContainsRune("\"\\<>&\x7f\u2028\u2029\ufffd", r) {
			return gap
		}
		return r
	}
	member := `"` + strings.Map(blank, name) + `":"` + strings.Map(blank, value) + `"`
	s.pieces = append(s.pieces, bytes.FieldsFunc([]byte(member), func(r rune) bool { return r == gap })...)
}

// Passes reports whether a run may match. That holds for any header that is not packed or is damaged, since only its reader
// can tell.
func (s *Sieve) Passes(header []byte) bool {
	f := fieldsOf(header)
	others := f.text()
	f.text() // the ID
	workflow := f.text()
	state := f.text()
	f.text() // the seed
	started := f.number()
	if f.damaged {
		return true
	}
	for _, piece := range s.pieces {
		if !bytes.Contains(others, piece) {
			return false
		}
	}
	return (s.Workflow == "" || s.Workflow == string(workflow)) && (s.State == "" || string(s.State) == string(state)) && s.Spans(started)
}

// Spans reports whether a run that has started at that time lies between Since and Before.
func (s *Sieve) Spans(started int64) bool {
	at := time.UnixMicro(started)
	return (s.Since.IsZero() || !at.Before(s.Since)) && (s.Before.IsZero() || at.Before(s.Before))
}
