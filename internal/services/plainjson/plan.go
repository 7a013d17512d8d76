package plainjson

import (
	"encoding/json"
	"reflect"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// plan says how the values of a plain type are read.
type plan struct {
	form    form
	elem    *plan    // of a pointer, a list or a map
	members []member // of a struct, in the order in which they are written
}

type member struct {
	label string // its quoted name and the colon
	index []int  // as for reflect.Value.FieldByIndex
	plan  *plan
}

type form uint8

const (
	notPlain form = iota
	boolForm
	numberForm
	stringForm
	bytesForm
	timeForm
	rawForm
	pointerForm
	listForm
	mapForm
	structForm
)

// plans maps a reflect.Type to its *plan.
var plans sync.Map

// planOf returns the plan of t; nil unless all of t is plain.
func planOf(t reflect.Type) *plan {
	if p, ok := plans.Load(t); ok {
		return p.(*plan)
	}
	parts := planner{}
	whole := parts.add(t)
	for _, part := range parts {
		if part.form == notPlain {
			whole = nil
		}
	}
	plans.Store(t, whole)
	return whole
}

// planner has the plans that are being made, since a type may contain itself.
type planner map[reflect.Type]*plan

func (all planner) add(t reflect.Type) *plan {
	if p := all[t]; p != nil {
		return p
	}
	p := &plan{form: formOf(t)}
	all[t] = p
	switch p.form {
	case bytesForm, pointerForm, listForm, mapForm:
		p.elem = all.add(t.Elem())
	case structForm:
		for _, f := range document.Fields(t) {
			if f.Quoted || f.Indirect || !t.FieldByIndex(f.Index).IsExported() {
				p.form = notPlain
			}
			p.members = append(p.members, member{label: `"` + f.Name + `":`, index: f.Index, plan: all.add(f.Type)})
		}
	}
	return p
}

func formOf(t reflect.Type) form {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return timeForm
	case t == reflect.TypeFor[json.RawMessage]():
		return rawForm
	case t == reflect.TypeFor[json.Number](), document.MayUnmarshal(reflect.PointerTo(t)):
		return notPlain
	case kind == reflect.Bool:
		return boolForm
	case kind == reflect.String:
		return stringForm
	case document.Scalar(t):
		return numberForm
	case kind == reflect.Pointer && t.Name() == "": // a named one hides the methods of what it points to
		return pointerForm
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return bytesForm
	case kind == reflect.Slice:
		return listForm
	case kind == reflect.Map && formOf(t.Key()) == stringForm:
		return mapForm
	case kind == reflect.Struct && len(document.UnusualTags(t)) == 0:
		return structForm
	}
	return notPlain
}
