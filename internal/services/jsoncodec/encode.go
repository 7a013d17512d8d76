package jsoncodec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/gobtypes"
)

// How deeply the lists and objects of a value may nest. encoding/json writes any depth, and reads 10,000.
const (
	MaxDepth       = 1000           // of arguments and outcomes
	MaxStoredDepth = MaxDepth + 100 // of the states, entries and deferred calls that hold them
)

// Harm says how a value differs once it is read back. The worst comes last.
type Harm uint8

// The kinds of harm.
const (
	Intact     Harm = iota
	Altered         // it has another form, as an int in an any has
	Omitted         // an unexported field is missing beside others that are kept, so it may be a cache
	Dropped         // an unexported field is missing that is no cache, as in a struct that keeps nothing
	Changed         // it has other data
	Unreadable      // it does not decode
)

// Loss is the worst harm that encoding does to a value. Its path has no keys of maps, since those are data.
type Loss struct {
	Harm Harm
	Path string // as in Report; empty for the whole value
	Why  string // completes a sentence about the path
}

// String says what is lost, and what to do.
func (l Loss) String() string { return cmp.Or(l.Path, "the value") + " " + l.Why }

// isJSON reports whether c is one of this package's.
func isJSON(c Codec) bool {
	_, versioned := c.(*Versioned)
	return c == nil || versioned
}

// Verify compares v, a value of the type, with what its encoding data reads back as. For an ordinary type in JSON that
// takes one search of the text. Any other value is decoded.
func (s *Shape) Verify(c Codec, v any, data []byte) Loss {
	if isJSON(c) && !s.custom && !s.mayChange(c, data) {
		return Loss{}
	}
	return s.readBack(c, v, data)
}

// VerifySent is Verify for a value that is not stored. It does not report one that is Unreadable: its reader does, and
// may have another type.
func (s *Shape) VerifySent(c Codec, v any, data []byte) Loss {
	if !s.mayChange(c, data) {
		return Loss{}
	}
	if loss := s.readBack(c, v, data); loss.Harm != Unreadable {
		return loss
	}
	return Loss{}
}

// Lossy reports whether the type alone is a reason to verify its values.
func (s *Shape) Lossy() bool { return s.asJSON.lossy || s.asOther.lossy }

func (s *Shape) mayChange(c Codec, data []byte) bool {
	switch {
	case mayHaveReplaced(data):
		return true
	case isJSON(c):
		return s.asJSON.lossy
	case beginsCompound(data): // an author's codec that writes JSON
		return s.Lossy()
	}
	return s.asOther.lossy
}

func (s *Shape) readBack(c Codec, v any, data []byte) Loss {
	both := comparer{format: jsonFormat, ownCodec: !isJSON(c), replaced: mayHaveReplaced(data)}
	switch {
	case isJSON(c), json.Valid(data):
	case gobtypes.Is(data):
		both.format = gobFormat
	default:
		both.format = otherFormat
	}
	if !isJSON(c) {
		both.trust = trustChanges
		data = bytes.Clone(data) // a codec may decode in place
	}
	read := reflect.New(s.typ)
	if err := tryUnmarshal(c, data, read.Interface()); err != nil {
		return Loss{Harm: Unreadable, Why: "could not be read back (" + err.Error() + "): use a type and a value that its codec decodes"}
	}
	written := reflect.New(s.typ).Elem()
	if v != nil {
		written.Set(reflect.ValueOf(v))
	}
	both.compare(written, read.Elem())
	both.worst.Path = strings.TrimPrefix(both.worst.Path, ".")
	return both.worst
}

// tryUnmarshal is unmarshal, with a panic as its error. An unmarshaler of an embedded nil pointer causes one.
func tryUnmarshal(c Codec, data []byte, v any) (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("its decoder has panicked: %v", why)
		}
	}()
	return unmarshal(c, data, v)
}

// jsonOf returns the JSON of an encoded value; nil if c is an author's codec.
func jsonOf(c Codec, data []byte) []byte {
	if !isJSON(c) {
		return nil
	}
	_, text := SplitVersion(data)
	return text
}

// CheckDepth fails if an encoded value nests deeper than limit. An author's codec has its own limit, which Verify finds.
func CheckDepth(c Codec, data []byte, limit int) error {
	return document.CheckDepth(jsonOf(c, data), limit)
}

// Rounded returns the path of the first number in an encoded value that the type reads into an interface, and so rounds.
// It is empty if there is none.
func (s *Shape) Rounded(c Codec, data []byte) string {
	if !s.mayRound(data) {
		return ""
	}
	return document.ShapeOf(s.typ).Survey(jsonOf(c, data)).Rounded
}

func (s *Shape) mayRound(data []byte) bool { return s.asJSON.dynamic && document.HasLongNumber(data) }
