package jsoncodec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// format is what a codec has turned out to write.
type format uint8

const (
	jsonFormat format = iota
	gobFormat
	otherFormat
)

const (
	whyNotUTF8 = "has text that is not UTF-8, which JSON cannot hold: use []byte or hex for binary data, or else strings.ToValidUTF8"
	whyRounded = "has a whole number in an interface, which would be read back as a rounded float64: use an integer type, a string or json.RawMessage"
	whyDiffers = "would be read back as another value: check its tag, its marshaler and its codec, and that no other field has its name"
)

// maxPath is how many steps of a path are named.
const maxPath = 16

// comparer finds the worst difference between a value and what it was read back as. Nil and empty are the same to it.
type comparer struct {
	format   format
	ownCodec bool // the codec is the author's
	replaced bool // the encoder may have replaced bytes that are not UTF-8

	path     []string
	depth    int
	trust    trust            // in the part that is being compared
	followed map[address]bool // nil outside comparePaired
	worst    Loss

	besideKept bool // the part is an unexported embedded struct, in one that keeps some field
}

func (c *comparer) note(harm Harm, why string) {
	if harm > c.worst.Harm {
		c.worst = Loss{Harm: harm, Path: strings.Join(c.path[:min(len(c.path), maxPath)], ""), Why: why}
	}
}

// differs notes a difference without a known cause. An author's decoder may mean it, as when it rounds times or sets
// defaults. But in JSON or gob a value of which nothing was read is lost.
func (c *comparer) differs(read reflect.Value) {
	vanished := c.format != otherFormat && (!read.IsValid() || isEmpty(read))
	if c.trust == trustNothing || c.trust == trustChanges && vanished {
		c.note(Changed, whyDiffers)
	} else {
		c.note(Altered, whyDiffers)
	}
}

func (c *comparer) enter(step string) { c.path = append(c.path, step) }
func (c *comparer) leave()            { c.path = c.path[:len(c.path)-1] }

// compare looks at two values of one type.
func (c *comparer) compare(written, read reflect.Value) {
	if c.depth == maxDepth { // a cycle through a field that is not encoded
		c.note(Changed, whyDiffers)
	}
	if c.worst.Harm >= Changed {
		return
	}
	traits := traitsOf(written.Type())
	outer := c.trust
	c.trust = max(outer, traits.trust)
	c.depth++
	defer func() {
		c.trust = outer
		c.depth--
	}()
	if !traits.decodes[c.format] {
		c.compareParts(traits, written, read)
		return
	}
	c.compareOpaque(written, read)
	switch {
	case c.format != jsonFormat:
	case traits.onlyDecodes:
		c.compareFields(traits, written, read)
	case traits.showsParts:
		c.comparePaired(traits, written, read)
	case written.Type() == bigFloat:
		c.compareFloats(written, read)
	}
}

func (c *comparer) compareParts(traits *traits, written, read reflect.Value) {
	switch written.Kind() {
	case reflect.Struct:
		c.compareFields(traits, written, read)
	case reflect.Pointer:
		c.comparePointers(written, read)
	case reflect.Interface:
		c.compareDynamic(written.Elem(), read.Elem())
	case reflect.Slice, reflect.Array:
		c.compareItems(written, read)
	case reflect.Map:
		c.compareEntries(written, read)
	case reflect.Func, reflect.Chan:
	default:
		isNaN := !written.Equal(written)
		if !isNaN && !written.Equal(read) {
			c.missing(written, read)
		}
	}
}

// missing notes a scalar or a key that was not read back.
func (c *comparer) missing(written, read reflect.Value) {
	if c.replaced && written.Kind() == reflect.String && !utf8.ValidString(written.String()) {
		c.note(Changed, whyNotUTF8)
	}
	c.differs(read)
}

// compareOpaque looks at a type with a decoder of its own, which says what counts as the same value. It is only
// doubted if nothing has arrived, or bytes were replaced.
func (c *comparer) compareOpaque(written, read reflect.Value) {
	vanished := read.IsZero() && !isEmpty(written)
	doubted := vanished || c.replaced
	if !doubted || !written.CanInterface() {
		return
	}
	defer func() { _ = recover() }() // a marshaler need not expect a zero value
	before, _ := Marshal(written.Interface())
	after, _ := Marshal(read.Interface())
	switch {
	case replacedInside(written, read, before, after):
		c.note(Changed, whyNotUTF8)
	case vanished && !bytes.Equal(before, after) && !saysZero(written):
		c.differs(read)
	}
}

func (c *comparer) compareFields(t *traits, written, read reflect.Value) {
	if t.saysZero && read.IsZero() && saysZero(written) { // as omitzero asks
		return
	}
	outer := c.besideKept
	defer func() { c.besideKept = outer }()
	keepsSome := t.keepsSome || outer
	for _, f := range t.fields {
		c.besideKept = keepsSome && !f.exported
		before, after := written.Field(f.index), read.Field(f.index)
		c.enter(f.step)
		switch {
		case f.skippable && c.ownCodec:
		case f.exported, f.promoted && c.format != gobFormat:
			c.compare(before, after)
		case isEmpty(before) || !isEmpty(after):
		case keepsSome && !f.encodes:
			c.note(Omitted, whyUnexported)
		default:
			c.note(Dropped, whyUnexported)
		}
		c.leave()
	}
}

func (c *comparer) comparePointers(written, read reflect.Value) {
	isNew := c.follow(written)
	switch {
	case written.IsNil(), !isNew:
	case read.IsNil():
		c.note(Altered, "points to an empty value, and is read back as nil: store a bool that says whether it is set")
		c.compare(written.Elem(), reflect.Zero(written.Type().Elem()))
	default:
		c.compare(written.Elem(), read.Elem())
	}
}

// compareDynamic looks at what two interfaces hold.
func (c *comparer) compareDynamic(written, read reflect.Value) {
	if !written.IsValid() {
		return
	}
	if read.IsValid() && written.Type() == read.Type() {
		c.compare(written, read)
		return
	}
	if c.worst.Harm == Intact {
		c.note(Altered, fmt.Sprintf("has the type %v in an interface, and is read back as %s: declare a concrete type", written.Type(), typeName(read)))
	}
	if c.format != jsonFormat {
		return
	}
	text := c.compareAlone(written)
	if hasExactNumber(text) && !keepsExactNumber(read) {
		c.note(Changed, whyRounded)
	}
	if !read.IsValid() && string(text) != "null" {
		c.differs(read)
	}
}

// hasExactNumber reports whether JSON has a whole number that a float64 would round.
func hasExactNumber(text []byte) bool { return ShapeOf[any]().Rounded(nil, text) != "" }

// keepsExactNumber reports whether a decoded value has such a number, as after json.Decoder.UseNumber.
func keepsExactNumber(read reflect.Value) bool {
	if !read.IsValid() || !read.CanInterface() {
		return false
	}
	text, _ := Marshal(read.Interface())
	return hasExactNumber(text)
}

func typeName(v reflect.Value) string {
	if !v.IsValid() {
		return "nil"
	}
	return v.Type().String()
}

// compareAlone compares a part that has no counterpart of its type with what its own JSON reads back as, and returns that JSON.
func (c *comparer) compareAlone(written reflect.Value) []byte {
	if !written.CanInterface() {
		return nil
	}
	text, err := Marshal(written.Interface())
	read := reflect.New(written.Type())
	onlyWrites := marshals(written.Type()) && !unmarshals(written.Type()) && !unmarshals(read.Type()) // its JSON is what it means
	if err != nil || onlyWrites {
		return text
	}
	if err := Unmarshal(text, read.Interface()); err == nil {
		c.compare(written, read.Elem())
	}
	return text
}

func (c *comparer) compareItems(written, read reflect.Value) {
	if written.Len() != read.Len() {
		c.differs(read)
		return
	}
	isBytes := written.Kind() == reflect.Slice && written.Type().Elem().Kind() == reflect.Uint8
	if isBytes && bytes.Equal(written.Bytes(), read.Bytes()) {
		return
	}
	c.enter("[]")
	defer c.leave()
	for i := range written.Len() {
		c.compare(written.Index(i), read.Index(i))
	}
}

func (c *comparer) compareEntries(written, read reflect.Value) {
	keys := written.Type().Key()
	opaqueKeys := traitsOf(keys).decodes[c.format] // such as times, which == does not find again
	for key, before := range written.Seq2() {
		after := read.MapIndex(key)
		if !after.IsValid() && !opaqueKeys {
			c.missing(key, read)
			return
		}
		c.enter(".*")
		if after.IsValid() {
			c.compare(before, after)
		} else if c.format == jsonFormat {
			c.compareAlone(key)
			c.compareAlone(before)
		}
		c.leave()
	}
	if read.Len() < written.Len() {
		c.note(Changed, "has keys that would be read back as one: give each key a text of its own")
	}
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Map || v.Kind() == reflect.Slice {
		return v.Len() == 0
	}
	return v.IsZero()
}

type zeroer interface{ IsZero() bool }

func saysZero(v reflect.Value) bool {
	if !v.CanInterface() {
		return false
	}
	z, ok := addressOf(v).(zeroer)
	return ok && z.IsZero()
}

// traits is what a comparer needs to know of a type.
type traits struct {
	decodes     [otherFormat + 1]bool // it has a decoder of its own for the format
	onlyDecodes bool                  // it has an unmarshaler, and encoding/json writes its fields
	saysZero    bool                  // it has a method IsZero that speaks for all its fields
	keepsSome   bool                  // it is a struct with a field that is encoded
	showsParts  bool
	trust       trust
	fields      []dataField
}

// dataField is a field of a struct that should read back as it was written.
type dataField struct {
	index     int
	step      string // in a path
	exported  bool
	promoted  bool // it is an embedded struct
	encodes   bool // and has exported fields or a marshaler, so it is no cache
	skippable bool // JSON writes it, and an author's codec may not
}

// knownTraits maps a reflect.Type to its *traits.
var knownTraits sync.Map

func traitsOf(t reflect.Type) *traits {
	known, ok := knownTraits.Load(t)
	if !ok {
		known, _ = knownTraits.LoadOrStore(t, newTraits(t))
	}
	return known.(*traits)
}

func newTraits(t reflect.Type) *traits {
	result := new(traits)
	if lender(t) == nil {
		pointer := reflect.PointerTo(t)
		result.decodes[jsonFormat] = unmarshals(pointer) || t == reflect.TypeFor[json.Number]()
		result.decodes[gobFormat] = decodesBinary(t)
		result.decodes[otherFormat] = unmarshals(pointer) || decodesBinary(t)
		result.onlyDecodes = unmarshals(pointer) && !marshals(pointer)
		result.showsParts = showsParts(t)
		result.trust = trustOf(t)
		result.saysZero = pointer.Implements(reflect.TypeFor[zeroer]())
	}
	if t.Kind() != reflect.Struct {
		return result
	}
	for f := range t.Fields() {
		isCache := !f.IsExported() && isProtobuf(t)
		skippable := f.IsExported() && hasSkipTag(f) && !document.TagOf(f).Skipped
		if isCache || !holdsData(f) && !skippable {
			continue
		}
		target := f.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		promoted := f.Anonymous && target.Kind() == reflect.Struct
		result.saysZero = result.saysZero && !promoted
		encodes := promoted && (len(document.Fields(target)) > 0 || marshals(reflect.PointerTo(target)))
		result.keepsSome = result.keepsSome || f.IsExported() || encodes
		result.fields = append(result.fields, dataField{
			index: f.Index[0], step: "." + f.Name, exported: f.IsExported(), promoted: promoted, encodes: encodes, skippable: skippable,
		})
	}
	return result
}
