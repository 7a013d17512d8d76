package document

import (
	"encoding/json"
	"reflect"
	"strings"
	"unicode"
)

// Tag is what the json tag of one field says. It is for code that walks the fields as Go declares them; [Fields] says what
// encoding/json makes of a whole struct.
type Tag struct {
	Name    string   // as written, even if encoding/json cannot use it
	Skipped bool     // the tag is "-"
	Quoted  bool     // the option string
	Omitted bool     // the option omitempty or omitzero
	Others  []string // the other options
}

// TagOf reads the json tag of f.
func TagOf(f reflect.StructField) Tag {
	text := f.Tag.Get("json")
	if text == "-" {
		return Tag{Skipped: true}
	}
	name, options, _ := strings.Cut(text, ",")
	tag := Tag{Name: name}
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "":
		case "string":
			tag.Quoted = true
		case "omitempty", "omitzero":
			tag.Omitted = true
		default:
			tag.Others = append(tag.Others, option)
		}
	}
	return tag
}

// usual reports whether the tag is known to mean the same in every version of Go.
func (t Tag) usual() bool { return len(t.Others) == 0 && usualName(t.Name) }

// notInNames are the characters that no version of Go takes in a name.
const notInNames = "\\\"'`"

// usualName reports whether Go 1.26 takes all characters of a name in a tag. If not, it ignores the name.
func usualName(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool {
		if r > unicode.MaxASCII {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r)
		}
		return unicode.IsControl(r) || strings.ContainsRune(notInNames, r)
	})
}

// aliasOf returns the [Field.Alias] of a field whose tag has that name.
func aliasOf(f reflect.StructField, name string) string {
	if usualName(name) {
		return ""
	}
	return f.Name
}

// effect is what a tag makes encoding/json do with its field.
type effect struct {
	name      string // empty if the field keeps its Go name
	quoted    bool
	omitted   bool
	embedded  bool // the members of a struct or a map are written among those of the struct around it
	exactCase bool
}

// effectOf returns the effect of f's tag. Versions of Go differ in the names and options that they take, so an unusual
// tag is not interpreted here: it is put on a field of a made-up struct, to see what encoding/json does with that.
func effectOf(f reflect.StructField) effect {
	tag := TagOf(f)
	e := effect{name: tag.Name, quoted: tag.Quoted, omitted: tag.Omitted}
	if tag.usual() {
		return e
	}
	for name, value := range writtenWith(f.Tag, 1) { // one member, unless the tag is refused
		e.name = strings.TrimPrefix(name, probeField)
		e.quoted = value == "1"
		e.omitted = len(writtenWith(f.Tag, 0)) == 0
		e.exactCase = !readsWith(f.Tag, strings.Map(unicode.SimpleFold, name), value)
		e.embedded = len(writtenWith(f.Tag, map[string]int{"a": 1, "b": 2})) == 2
	}
	return e
}

// probeField is the Go name of the field on which a tag is tried.
const probeField = "FieldWithoutANameInItsTag"

// newProbe returns a pointer to a struct whose only field has that tag and value.
func newProbe(tag reflect.StructTag, value any) reflect.Value {
	probe := reflect.New(reflect.StructOf([]reflect.StructField{{Name: probeField, Type: reflect.TypeOf(value), Tag: tag}}))
	probe.Elem().Field(0).Set(reflect.ValueOf(value))
	return probe
}

// writtenWith returns the members that encoding/json writes for a field with that tag and value; none if it fails.
func writtenWith(tag reflect.StructTag, value any) (members map[string]any) {
	text, _ := json.Marshal(newProbe(tag, value).Interface())
	_ = json.Unmarshal(text, &members)
	return members
}

// readsWith reports whether encoding/json reads a member into an integer field with that tag.
func readsWith(tag reflect.StructTag, name string, value any) bool {
	text, _ := json.Marshal(map[string]any{name: value}) // it was decoded from JSON
	probe := newProbe(tag, 0)
	err := json.Unmarshal(text, probe.Interface())
	return err == nil && !probe.Elem().IsZero()
}
