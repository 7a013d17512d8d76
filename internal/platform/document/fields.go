package document

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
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

	tagged bool // its tag names it
	twice  bool // its struct is embedded more than once at the same depth
}

// table is what encoding/json makes of the fields of a struct type.
type table struct{ visible, dropped []Field }

// tables maps a reflect.Type to its *table.
var tables sync.Map

// Fields lists the fields that encoding/json writes for the struct t, in its order, with those of embedded structs.
// The result is shared, and must not be changed.
func Fields(t reflect.Type) []Field { return tableOf(t).visible }

// Dropped lists the fields of the struct t that encoding/json leaves out although no tag says so: those that are not
// exported, and those that lose their name to another. The result is shared, and must not be changed.
func Dropped(t reflect.Type) []Field { return tableOf(t).dropped }

// FieldNamed returns the field of the struct t into which encoding/json reads a member; nil if there is none.
func FieldNamed(t reflect.Type, name string) *Field {
	fields := Fields(t)
	i := slices.IndexFunc(fields, func(f Field) bool { return f.Name == name })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f Field) bool { return strings.EqualFold(f.Name, name) })
	}
	if i < 0 {
		return nil
	}
	return &fields[i]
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
	result := &table{dropped: all.dropped}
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
	dropped []Field
}

func (c *collector) add(parent Field, declared reflect.StructField) {
	tag := TagOf(declared)
	if tag.Skipped {
		return
	}
	target := declared.Type
	if target.Kind() == reflect.Pointer && target.Name() == "" {
		target = target.Elem()
	}
	f := Field{
		Name:     declared.Name,
		Type:     declared.Type,
		Index:    slices.Concat(parent.Index, declared.Index),
		Quoted:   tag.Quoted && Scalar(target),
		Omitted:  tag.Omitted,
		Indirect: parent.Indirect,
		tagged:   usableName(tag.Name),
	}
	if f.tagged {
		f.Name = tag.Name
	} else {
		f.BadName = tag.Name
	}
	embedded := declared.Anonymous && target.Kind() == reflect.Struct
	switch {
	case embedded && !f.tagged:
		f.Type = target
		f.Indirect = f.Indirect || target != declared.Type
		c.embed(f)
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

// usableName reports whether encoding/json takes the name in a tag.
func usableName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		if r > unicode.MaxASCII {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r)
		}
		return unicode.IsControl(r) || strings.ContainsRune("\\\"'`", r)
	})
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
