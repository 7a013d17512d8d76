package document

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Field is a field of a struct as encoding/json sees it.
type Field struct {
	Name     string // in JSON
	Type     reflect.Type
	Index    []int  // as for reflect.Value.FieldByIndex
	Quoted   bool   // its value is written inside a string
	Omitted  bool   // when empty or zero
	Indirect bool   // it lies behind an embedded pointer
	BadName  string // the name in its tag, if encoding/json ignores that
	Alias    string // its name in Go 1.26, if that ignores the name in its tag

	exactCase bool // it is not read from a name in another case
	tagged    bool // its tag names it
	twice     bool // its struct is embedded more than once at the same depth
}

// table is what encoding/json makes of the fields of a struct type.
type table struct {
	visible, dropped []Field
	rest             *Field
	unusual          []reflect.StructField
}

// tables maps a reflect.Type to its *table.
var tables sync.Map

// Fields lists the fields that encoding/json writes for the struct t, in its order, with those of embedded structs.
// The result is shared, and must not be changed.
func Fields(t reflect.Type) []Field { return tableOf(t).visible }

// Dropped lists the fields of the struct t that encoding/json leaves out although no tag says so: those that are not
// exported, and those that lose their name to another. The result is shared, and must not be changed.
func Dropped(t reflect.Type) []Field { return tableOf(t).dropped }

// Rest returns the field of the struct t that holds all members for which there is no other; nil if it has none. It is a
// map or a json.RawMessage with the option embed of Go 1.27, and is not among [Fields].
func Rest(t reflect.Type) *Field { return tableOf(t).rest }

// UnusualTags lists the fields of the struct t, and of those that it embeds, whose tags may mean something else in
// another version of Go. The result is shared, and must not be changed.
func UnusualTags(t reflect.Type) []reflect.StructField { return tableOf(t).unusual }

// FieldNamed returns the field of the struct t to which a stored member belongs: that with this Alias, or that into which
// encoding/json reads it. For an entry of [Rest] it makes up a field without an Index. It is nil if there is none.
func FieldNamed(t reflect.Type, name string) *Field {
	fields := Fields(t)
	i := slices.IndexFunc(fields, func(f Field) bool { return f.Name == name })
	if i < 0 {
		i = indexOfAlias(fields, name)
	}
	if i < 0 {
		i = indexIgnoringCase(fields, name)
	}
	if i < 0 {
		return entryOfRest(t, name)
	}
	return &fields[i]
}

// indexIgnoringCase finds the field that reads a member whose name differs in case; -1 if there is none. Of several,
// it is the first of the least deeply embedded.
func indexIgnoringCase(fields []Field, name string) int {
	best := -1
	for i := range fields {
		switch f := &fields[i]; {
		case f.exactCase, !strings.EqualFold(f.Name, name):
		case best < 0, len(f.Index) < len(fields[best].Index):
			best = i
		}
	}
	return best
}

func indexOfAlias(fields []Field, name string) int {
	return slices.IndexFunc(fields, func(f Field) bool { return f.Alias == name && name != "" })
}

// entryOfRest describes a member that [Rest] holds as if it were a field; nil if t has no Rest.
func entryOfRest(t reflect.Type, name string) *Field {
	rest := Rest(t)
	if rest == nil {
		return nil
	}
	entry := &Field{Name: name, Type: targetOf(rest.Type), Omitted: true, Indirect: true}
	if entry.Type.Kind() == reflect.Map {
		entry.Type = entry.Type.Elem()
	}
	return entry
}

func tableOf(t reflect.Type) *table {
	known, ok := tables.Load(t)
	if !ok {
		known, _ = tables.LoadOrStore(t, newTable(t))
	}
	return known.(*table)
}

func newTable(t reflect.Type) *table {
	all := collector{structs: []Field{{Type: t}}}
	for i := 0; i < len(all.structs); i++ { // the list grows meanwhile
		for f := range all.structs[i].Type.Fields() {
			all.add(all.structs[i], f)
		}
	}
	slices.SortFunc(all.named, func(a, b Field) int { return slices.Compare(a.Index, b.Index) })
	result := &table{dropped: all.dropped, unusual: all.unusual}
	for i, f := range all.rests {
		if hidden(i, all.rests) {
			result.dropped = append(result.dropped, f)
		} else {
			result.rest = &f
		}
	}
	for i, f := range all.named {
		if hidden(i, all.named) {
			result.dropped = append(result.dropped, f)
		} else {
			result.visible = append(result.visible, f)
		}
	}
	return result
}

// collector sorts the fields of a struct, and of those that it embeds.
type collector struct {
	structs []Field // those whose fields are promoted, the shallowest first, each type once
	named   []Field // the candidates for a name in JSON
	rests   []Field // the candidates for Rest, which have no names
	dropped []Field
	unusual []reflect.StructField
}

func (c *collector) add(parent Field, declared reflect.StructField) {
	tag := TagOf(declared)
	if tag.Skipped {
		return
	}
	if !tag.usual() {
		c.unusual = append(c.unusual, declared)
	}
	effect := effectOf(declared)
	target := targetOf(declared.Type)
	f := Field{
		Name:      declared.Name,
		Type:      declared.Type,
		Index:     slices.Concat(parent.Index, declared.Index),
		Quoted:    effect.quoted && Scalar(target),
		Omitted:   effect.omitted,
		Indirect:  parent.Indirect,
		tagged:    effect.name != "",
		exactCase: effect.exactCase,
	}
	if f.tagged {
		f.Name = effect.name
	}
	if effect.name != tag.Name {
		f.BadName = tag.Name
	}
	if alias := aliasOf(declared, tag.Name); alias != f.Name {
		f.Alias = alias
	}
	embeddedByTag := effect.embedded && declared.IsExported()
	embedded := (declared.Anonymous || embeddedByTag) && target.Kind() == reflect.Struct
	switch {
	case embedded && !f.tagged:
		f.Type = target
		f.Indirect = f.Indirect || target != declared.Type
		c.embed(f)
	case embeddedByTag && holdsMembers(target):
		c.rests = append(c.rests, Field{Type: f.Type, Index: f.Index, twice: parent.twice})
	case embedded, declared.IsExported():
		f.twice = parent.twice
		c.named = append(c.named, f)
	default:
		c.dropped = append(c.dropped, f)
	}
}

func (c *collector) embed(f Field) {
	i := slices.IndexFunc(c.structs, func(other Field) bool { return other.Type == f.Type })
	if i < 0 {
		c.structs = append(c.structs, f)
		return
	}
	c.dropped = append(c.dropped, f)
	if len(c.structs[i].Index) == len(f.Index) {
		c.structs[i].twice = true
	}
}

// targetOf returns what t points to, or t if it is no pointer or has a name.
func targetOf(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer && t.Name() == "" {
		return t.Elem()
	}
	return t
}

// holdsMembers reports whether t can be the type of [Rest].
func holdsMembers(t reflect.Type) bool {
	if t.Kind() != reflect.Map {
		return t == reflect.TypeFor[json.RawMessage]()
	}
	key := reflect.PointerTo(t.Key())
	return t.Key().Kind() == reflect.String && Marshaler(key) == NoMethod && Unmarshaler(key) == NoMethod && !isNumber(key)
}

// hidden reports whether all[i] loses its name: to a field that is less deep or has it from a tag, or in a tie.
func hidden(i int, all []Field) bool {
	f := &all[i]
	for j, other := range all {
		if j == i || other.Name != f.Name || len(other.Index) > len(f.Index) {
			continue
		}
		if len(other.Index) < len(f.Index) || other.tagged || !f.tagged {
			return true
		}
	}
	return f.twice
}

// Scalar reports whether t is a boolean, a real number or a string.
func Scalar(t reflect.Type) bool {
	return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Float64 || t.Kind() == reflect.String
}
