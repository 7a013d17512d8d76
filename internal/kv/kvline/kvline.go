// Package kvline reads the lines of an export, for the command line and for the node that it sends them to.
// It has no state and starts no goroutine.
package kvline

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Parse reads a line that is not blank, and refuses one without a key or a value. The bucket may be missing.
// The result may share b's memory.
func Parse(b []byte) (codec.Line, error) {
	line, ok := parsePlain(b)
	if !ok {
		var general codec.Line
		if err := document.Line(b, &general); err != nil {
			return general, err
		}
		line = general
	}
	switch {
	case len(line.Key) == 0:
		return line, errors.New("it has no key")
	case line.Hash != nil && (line.Value != nil || len(line.Siblings) > 0):
		return line, errors.New("it has a hash and a value: remove one of them")
	case line.Value == nil && line.Hash == nil && len(line.Siblings) == 0:
		return line, errors.New("it has no value")
	case line.Value != nil && len(line.Siblings) > 0:
		return line, errors.New("it has a value and siblings: one of the two must go")
	}
	return line, nil
}

// Live returns the values of a line that have not expired, the newest first.
func Live(line *codec.Line, now time.Time) []codec.LineValue {
	return slices.DeleteFunc(slices.Clone(line.Values()), func(v codec.LineValue) bool { return !v.Expires.IsZero() && !v.Expires.After(now) })
}

// Imported counts what has become of lines.
type Imported struct {
	Keys    int64 `json:"keys"`    // keys that were put
	Expired int64 `json:"expired"` // keys that were left out because they had expired
	Shrunk  int64 `json:"shrunk"`  // keys with several values of which the bucket keeps the newest
}

// parsePlain reads a single value in the very form that an export gives it, at a small part of the cost of
// encoding/json. All else, and every error, is left to that.
func parsePlain(b []byte) (line codec.Line, ok bool) {
	s := scanner{rest: b, ok: utf8.Valid(b)}
	line.Bucket = s.field(`{"bucket":`)
	line.Key = s.field(`,"key":`)
	line.Value = new(s.field(`,"value":`))
	if expires, found := bytes.CutPrefix(s.rest, []byte(`,"expires":"`)); found && s.ok {
		text, rest, _ := bytes.Cut(expires, []byte(`"`))
		at, err := time.Parse(time.RFC3339, string(text))
		line.Expires.Time = at
		s.rest = rest
		s.ok = err == nil
	}
	return line, s.ok && string(s.rest) == "}"
}

type scanner struct {
	rest []byte
	ok   bool
}

func (s *scanner) skip(text string) bool {
	found := len(s.rest) >= len(text) && string(s.rest[:len(text)]) == text
	if found {
		s.rest = s.rest[len(text):]
	}
	return found
}

// field reads name, and the codec.Text after it.
func (s *scanner) field(name string) codec.Text {
	s.ok = s.ok && s.skip(name)
	if !s.skip(`{"base64":`) {
		return s.text()
	}
	decoded, err := base64.StdEncoding.AppendDecode([]byte{}, s.text())
	s.ok = s.ok && err == nil && s.skip("}")
	return decoded
}

// unescaped has the byte that each short escape stands for.
var unescaped = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// text reads a string without \u escapes.
func (s *scanner) text() (text []byte) {
	s.ok = s.ok && s.skip(`"`)
	for s.ok {
		n := 0
		for n < len(s.rest) && s.rest[n] >= ' ' && s.rest[n] != '"' && s.rest[n] != '\\' {
			n++
		}
		piece := s.rest[:n:n]
		s.rest = s.rest[n:]
		switch {
		case s.skip(`"`):
			if text == nil {
				return piece
			}
			return append(text, piece...)
		case s.skip(`\`) && len(s.rest) > 0 && unescaped[s.rest[0]] != 0:
			text = append(append(text, piece...), unescaped[s.rest[0]])
			s.rest = s.rest[1:]
		default:
			s.ok = false
		}
	}
	return nil
}
