package jsoncodec

import (
	"encoding/json"
	"reflect"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// mendSkipped returns text, which json.Marshal has made of v, with the output of the marshalers that it has skipped.
func mendSkipped(v reflect.Value, text []byte) ([]byte, error) {
	var search mender
	search.walk(v, nil)
	if !search.found {
		return text, nil
	}
	tree := parse(text)
	if tree == nil { // nested too deep to be read again
		return text, nil
	}
	mend := mender{mending: true}
	mend.walk(v, tree)
	return tree.appendTo(nil), mend.err
}

// mender looks for the values whose marshalers json.Marshal skips. Most values have none, so the first walk only
// searches. The second goes through the text as well, and replaces what was written for them.
type mender struct {
	mending bool
	found   bool
	depth   int
	err     error
}

// maxDepth ends the search in a cycle that json.Marshal has not met, since it has left a field out.
const maxDepth = 20_000

// walk visits v. n is what was written for it, and nil in a search.
func (m *mender) walk(v reflect.Value, n *node) {
	if m.mending && n == nil || !m.mending && m.found || !v.IsValid() || m.err != nil {
		return
	}
	if v.Kind() == reflect.Interface {
		m.walk(v.Elem(), n)
		return
	}
	switch w := writingOf(v.Type()); {
	case !w.searched, w.marshals && v.CanAddr():
	case w.paired && v.CanInterface():
		m.replace(v, n)
	case m.depth == maxDepth:
		m.found = true // the second walk ends with the text
	default:
		m.depth++
		m.walkInside(v, n)
		m.depth--
	}
}

func (m *mender) walkInside(v reflect.Value, n *node) {
	switch v.Kind() {
	case reflect.Pointer:
		m.walk(v.Elem(), n)
	case reflect.Struct:
		for _, f := range document.Fields(v.Type()) {
			inner, _ := v.FieldByIndexErr(f.Index) // not valid behind a nil pointer
			m.walk(inner, n.find(f.Name).node())
		}
		if rest := document.Rest(v.Type()); rest != nil {
			inner, _ := v.FieldByIndexErr(rest.Index)
			m.walk(inner, n)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			m.walk(v.Index(i), n.item(i))
		}
	case reflect.Map:
		m.walkMap(v, n)
	}
}

func (m *mender) walkMap(v reflect.Value, n *node) {
	keys := v.Type().Key()
	keysSkipped := keys.Kind() != reflect.String && writingOf(keys).paired // a string is always written as it is
	for entries := v.MapRange(); entries.Next(); {
		var written *member
		if m.mending {
			written = n.find(keyName(entries.Key()))
		}
		m.walk(entries.Value(), written.node())
		if keysSkipped {
			m.rename(entries.Key(), written)
		}
	}
}

// replace writes v through a pointer, in place of n.
func (m *mender) replace(v reflect.Value, n *node) {
	m.found = true
	if n == nil {
		return
	}
	text, err := json.Marshal(addressOf(v))
	if err != nil {
		m.err = err
		return
	}
	*n = *(&parser{text: text}).value()
}

// rename is replace for the key of a map.
func (m *mender) rename(key reflect.Value, written *member) {
	m.found = true
	if written == nil || !key.CanInterface() {
		return
	}
	name, ok, err := document.MarshalText(addressOf(key))
	if !ok {
		return
	}
	if err != nil {
		m.err = err
		return
	}
	written.quoted, _ = json.Marshal(string(name)) // a string always encodes
}

// keyName is the name that json.Marshal has given to the key of a map.
func keyName(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return string([]rune(key.String())) // it replaces each byte that is not UTF-8
	}
	if !key.CanInterface() {
		return ""
	}
	alone := reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[bool]()))
	alone.SetMapIndex(key, reflect.ValueOf(true))
	text, err := json.Marshal(alone.Interface())
	if err != nil {
		return ""
	}
	return parse(text).members[0].name
}
