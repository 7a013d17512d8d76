package typed

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/optional"
)

// DoubtfulTypes returns a warning for each part of the methods' state, argument and reply types that would be lost in
// encoding, such as an unexported field. A node calls it at its start.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) DoubtfulTypes() []ringcore.Warning {
	var all []ringcore.Warning
	for i := range m {
		f := &m[i]
		for _, d := range f.doubts() {
			if !slices.ContainsFunc(all, func(w ringcore.Warning) bool { return w.Subject == d.Subject }) {
				all = append(all, f.doubting(d))
			}
		}
	}
	return all
}

func (f *Method) doubting(d jsoncodec.Doubt) ringcore.Warning {
	text := fmt.Sprintf("in a type of the %s %.100q, %.200s %s", f.kind, f.name, d.Subject, d.Why)
	return ringcore.Warning{Kind: "doubtful_type", Subject: d.Subject, Text: text}
}

// doubts judges the types that f stores, takes and returns.
func (f *Method) doubts() (all []jsoncodec.Doubt) {
	types := []*storing{f.state, f.entries, f.result}
	if f.callable() {
		types = append(types, new(newStoring(jsoncodec.ShapeFor(f.takes.of), f.takes.codec)))
	}
	if f.endpoint != nil {
		types = append(types, new(newStoring(jsoncodec.ShapeFor(f.endpoint().Reply), f.takes.codec)))
	}
	for _, t := range types {
		if t != nil {
			all = append(all, t.shape.Doubts(t.codec)...)
			all = append(all, t.misfit()...)
			all = append(all, t.shape.RetiredInVain(t.codec)...)
		}
	}
	for _, t := range []*storing{f.state, f.entries} {
		if t != nil {
			all = append(all, nestedVersions(t.shape.Type(), t.shape.Type(), make(map[reflect.Type]bool))...)
		}
	}
	if f.kind == task { // of a command it is not known here whether its calls are ever stored
		all = append(all, f.takes.doubtsIfStored()...)
	}
	return all
}

// versionedArguments doubts the arguments of a stored call if they have a [Versioned] type, and c writes no version.
func versionedArguments(t reflect.Type, c Codec) []jsoncodec.Doubt {
	if _, versioned := c.(*jsoncodec.Versioned); versioned {
		return nil
	}
	if findVersioned(t, make(map[reflect.Type]bool)) == "" {
		return nil
	}
	return []jsoncodec.Doubt{{Subject: t.String(), Why: "is or has a versioned type, which is not upgraded in the arguments of a timer, " +
		"a message or a task: take a type without StoredAs, and add another method when its meaning changes"}}
}

// nestedVersions doubts the [Versioned] types inside t. Only a whole value has a version, so their upgrades never run.
// The upgrades of root, the stored type, see all of a tree of that type.
func nestedVersions(root, t reflect.Type, seen map[reflect.Type]bool) (all []jsoncodec.Doubt) {
	if seen[t] {
		return nil
	}
	seen[t] = true
	visit := func(subject string, part reflect.Type, inherited bool) {
		if !inherited && part != root && part != reflect.PointerTo(root) && hasVersions(part) {
			why := fmt.Sprintf("has a %v, whose upgrades run only if it is a whole state or entry: "+
				"use a type without StoredAs here, and upgrade the value around it", part)
			all = append(all, jsoncodec.Doubt{Subject: subject, Why: why})
		}
		all = append(all, nestedVersions(root, part, seen)...)
	}
	switch t.Kind() {
	case reflect.Pointer:
		return nestedVersions(root, t.Elem(), seen)
	case reflect.Array, reflect.Map, reflect.Slice:
		visit(t.String(), t.Elem(), false)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && !document.TagOf(f).Skipped {
				visit(t.String()+"."+f.Name, f.Type, f.Anonymous && hasVersions(t))
			}
		}
	}
	return all
}

// hasVersions reports whether t is stored in a version after the first.
func hasVersions(t reflect.Type) bool {
	defer func() { _ = recover() }() // its StoredAs may be that of an embedded nil pointer
	return storing{codec: storedAs(t)}.version() > 1
}

var (
	_ optional.Typed              = Methods{}
	_ optional.IndexDeclarer      = Methods{}
	_ optional.CapabilityDeclarer = Methods{}
	_ optional.LossyMerger        = Merged{}
	_ optional.TypeDoubter        = Methods{}
)
