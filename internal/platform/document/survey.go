package document

import (
	"bytes"
	"cmp"
	"strings"
)

// Survey is what can be told of JSON before it is decoded.
type Survey struct {
	// Weight estimates the most bytes that it takes to decode the JSON and to encode the value again. That may be
	// a thousand times the JSON's length: {} stands for a whole struct.
	Weight int
	// Unknown is the path of the first field that the type lacks, as in items[].note; empty if there is none. Fields
	// that look like zero values are left out, since Go programs send those unasked.
	Unknown string
	// Rounded is the path of the first interface that would round a whole number; "." for the whole value.
	Rounded string
	// Cut says that a list is longer than its array, which drops the rest.
	Cut bool
}

// The parts of a weight.
const (
	encodedWeight = 2   // copies of an encoded value: in the encoder's buffer, and in its result
	growthWeight  = 2   // further copies of the items of a list or a map, while that grows
	mapWeight     = 48  // bytes of a map without entries
	mapGroup      = 8   // entries for which a map makes room at once
	entryWeight   = 100 // bytes for a key: in the map, among those that Check has seen, and in the encoder's sorted list
	boxWeight     = 48  // bytes for a value in an interface, in a list that grows
	escapeLength  = 5   // bytes that encoding/json adds to each of < > &
)

// Survey looks at b, which need not be valid JSON. It allocates next to nothing.
func (s *Shape) Survey(b []byte) Survey {
	v := surveyor{cursor: cursor{b: b}}
	v.Weight = s.size
	v.value(s)
	v.Unknown = strings.TrimPrefix(v.Unknown, ".")
	if v.rounds {
		v.Rounded = cmp.Or(strings.TrimPrefix(v.Rounded, "."), ".")
	}
	return v.Survey
}

type surveyor struct {
	cursor
	Survey
	rounds bool // a number was found for Rounded
	depth  int
	inside int // how many of the open values have a type that reads its own JSON
}

// value adds what the next value takes beyond a zero value of s.
func (v *surveyor) value(s *Shape) {
	if v.depth > maxDepth {
		v.at = len(v.b) // it will not be decoded
		return
	}
	v.depth++
	if s.own {
		v.inside++
	}
	switch next := v.peek(); {
	case s.form == pointerForm && next != 'n':
		v.Weight += s.elem.size
		v.value(s.elem)
	case s.form == anyForm:
		v.anything()
	case next == '[' && (s.form == listForm || s.form == arrayForm):
		v.list(s)
	case next == '{' && s.form == mapForm:
		v.entries(s)
	case next == '{' && s.form == structForm:
		v.members(s)
	default:
		v.text(v.skip())
	}
	if s.own {
		v.inside--
	}
	v.depth--
}

// text adds the weight of something that is kept as text.
func (v *surveyor) text(b []byte) {
	encoded := len(b)
	if len(b) > 16 {
		encoded += escapeLength * (bytes.Count(b, []byte{'<'}) + bytes.Count(b, []byte{'>'}) + bytes.Count(b, []byte{'&'}))
	}
	v.Weight += len(b) + encodedWeight*encoded
}

// anything steps over a value that is read into an interface.
func (v *surveyor) anything() {
	inner := cursor{b: v.skip()}
	for inner.peek() != 0 {
		switch token := inner.token(); {
		case token[0] == ']', token[0] == '}':
		case token[0] == '{':
			v.Weight += boxWeight + mapWeight + mapGroup*32
		case inner.at < len(inner.b) && inner.b[inner.at] == ':':
			v.Weight += entryWeight
			v.text(token)
		default:
			v.Weight += boxWeight
			v.text(token)
			if !v.rounds && v.inside == 0 {
				v.rounds = rounded(token) != ""
			}
		}
	}
}

func (v *surveyor) list(s *Shape) {
	v.token()
	for n := 0; v.more(); n++ {
		if s.form == listForm {
			v.Weight += s.elem.size + growthWeight*int(s.elem.of.Size())
		} else if n == s.of.Len() {
			v.Cut = true
		}
		v.item(s.elem, "[]", "")
	}
}

func (v *surveyor) entries(s *Shape) {
	slot := int(s.of.Key().Size() + s.elem.of.Size())
	v.Weight += mapWeight
	v.token()
	for n := 0; v.more(); n++ {
		if n == 0 {
			v.Weight += mapGroup * slot
		}
		v.Weight += entryWeight + s.elem.size + growthWeight*slot
		v.text(v.token())
		v.item(s.elem, "[]", "")
	}
}

func (v *surveyor) members(s *Shape) {
	v.token()
	for v.more() {
		name := unquote(v.token())
		if f := s.fieldOrAlias(name); f != nil {
			if f == s.rest {
				v.Weight += mapWeight + entryWeight + f.shape.size + mapGroup*int(f.Type.Size()) // each may begin a map
				v.text(name)
			}
			v.item(f.shape, ".", f.Name)
			continue
		}
		switch value := v.skip(); {
		case v.inside > 0:
			v.text(value)
		case v.Unknown == "" && !LooksZero(value):
			v.Unknown = "." + strings.ToValidUTF8(string(name[:min(len(name), 64)]), "")
		}
	}
}

// item is value for a part of another value. It adds the part's step to the paths of what it finds there.
func (v *surveyor) item(s *Shape, step, name string) {
	found := v.Unknown != ""
	foundNumber := v.rounds
	v.value(s)
	if !foundNumber && v.rounds && len(v.Rounded) < 200 {
		v.Rounded = step + name + v.Rounded
	}
	if !found && v.Unknown != "" && len(v.Unknown) < 200 {
		v.Unknown = step + name + v.Unknown
	}
}

// LooksZero reports whether value is how the zero value of some common type is written.
func LooksZero(value []byte) bool {
	c := cursor{b: value}
	for c.peek() != 0 {
		token := c.token()
		if c.at < len(value) && value[c.at] == ':' {
			continue // a name
		}
		switch string(token) {
		case "{", "}", "[", "]", "null", "false", "0", `""`, `"0001-01-01T00:00:00Z"`:
		default:
			return false
		}
	}
	return true
}
