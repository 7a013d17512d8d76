package document

import (
	"reflect"
	"strings"
)

// Tag is what the json tag of one field says. It is for code that walks the fields as Go declares them; [Fields] says what
// encoding/json makes of a whole struct.
type Tag struct {
	Name    string // as written, even if encoding/json cannot use it
	Skipped bool   // the tag is "-"
	Quoted  bool   // the option string
	Omitted bool   // the option omitempty or omitzero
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
		case "string":
			tag.Quoted = true
		case "omitempty", "omitzero":
			tag.Omitted = true
		}
	}
	return tag
}
