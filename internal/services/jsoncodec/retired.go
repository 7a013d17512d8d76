package jsoncodec

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/gobtypes"
)

// A retired field is taken out of a stored value before anything looks for unknown fields. So it is neither kept nor
// reported, and the rest of the package need not know of it.

// retiring is typed.Retiring.
type retiring interface{ RetiredFields() []string }

// retirements has the retired paths of each type in a Shape that declares some.
type retirements map[reflect.Type][]string

func retirementsIn(root reflect.Type) retirements {
	all := make(retirements)
	eachType(root, func(t reflect.Type) bool {
		var paths []string
		for _, part := range withEmbedded(t) {
			paths = append(paths, declaredRetired(part)...)
		}
		if len(paths) > 0 {
			slices.Sort(paths)
			all[t] = slices.Compact(paths)
		}
		return true
	})
	return all
}

// withEmbedded returns t and the types whose fields JSON stores among its own. A method of t hides theirs.
func withEmbedded(t reflect.Type) []reflect.Type {
	all := []reflect.Type{t}
	if t.Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(t) {
			if f.Anonymous && document.TagOf(f).Name == "" {
				all = append(all, pointedTo(f.Type))
			}
		}
	}
	return all
}

func declaredRetired(t reflect.Type) []string {
	defer func() { _ = recover() }() // the method may be that of an embedded nil pointer
	if !reflect.PointerTo(t).Implements(reflect.TypeFor[retiring]()) {
		return nil
	}
	return reflect.New(t).Interface().(retiring).RetiredFields()
}

// scope is a place in a stored value, with what is retired there and below.
type scope struct {
	all   retirements
	typ   reflect.Type // nil if the program has none for the place
	paths []string     // what is left of each path that leads here, such as "[].Note" or ".Note"
}

func (r retirements) scopeOf(t reflect.Type) scope { return scope{all: r}.enter(t) }

// enter returns the scope of a part of type t, to which a path may lead by any of the steps.
func (sc scope) enter(t reflect.Type, steps ...string) scope {
	inner := scope{all: sc.all, typ: pointedTo(t)}
	for _, path := range sc.paths {
		for _, step := range steps {
			if rest, ok := cutStep(path, step); ok {
				inner.paths = append(inner.paths, rest)
			}
		}
	}
	for _, path := range sc.all[inner.typ] {
		if !strings.HasPrefix(path, "[") {
			path = "." + path
		}
		inner.paths = append(inner.paths, path)
	}
	return inner
}

// cutStep ignores case, as encoding/json does in names.
func cutStep(path, step string) (rest string, ok bool) {
	if len(path) < len(step) || !strings.EqualFold(path[:len(step)], step) {
		return "", false
	}
	return path[len(step):], true
}

func (sc scope) is(kind reflect.Kind) bool { return sc.typ != nil && sc.typ.Kind() == kind }

// item returns the scope of the items of a list or the values of a map. A gob's paths write both as "[]".
func (sc scope) item() scope { return sc.enter(elemOf(sc.typ), "[]", ".*") }

// member returns the scope of a member of an object.
func (sc scope) member(name string) scope {
	switch {
	case sc.is(reflect.Map):
		return sc.item()
	case !sc.is(reflect.Struct):
		return sc.enter(nil, "."+name, ".*")
	}
	if f := document.FieldNamed(sc.typ, name); f != nil {
		return sc.enter(f.Type, "."+name)
	}
	return sc.enter(nil, "."+name)
}

// gobField is member for a gob, which has the names of Go, also for embedded structs.
func (sc scope) gobField(name string) scope {
	if !sc.is(reflect.Struct) {
		return sc.member(name)
	}
	f, _ := sc.typ.FieldByName(name)
	if f.Anonymous {
		return sc.enter(f.Type, "."+name, "")
	}
	return sc.enter(f.Type, "."+name)
}

// follow returns the scope at the end of a path, whose names field looks up.
func (sc scope) follow(path string, field func(scope, string) scope) scope {
	for step := range strings.SplitSeq(strings.ReplaceAll(path, "[]", ".[]"), ".") {
		switch step {
		case "":
		case "[]":
			sc = sc.item()
		default:
			sc = field(sc, step)
		}
	}
	return sc
}

// retired reports whether a path ends here. What the type still has stays the program's.
func (sc scope) retired() bool { return sc.typ == nil && slices.Contains(sc.paths, "") }

// erase takes what is retired out of n, and returns how many parts that were.
func (sc scope) erase(n *node) (erased int) {
	if sc.is(reflect.Array) && len(n.items) > sc.typ.Len() && slices.Contains(sc.paths, beyond(sc.typ.Len())) {
		n.items = n.items[:sc.typ.Len()]
		erased++
	}
	for _, item := range n.items {
		erased += sc.item().erase(item)
	}
	for _, m := range n.members {
		if inner := sc.member(m.name); inner.retired() {
			m.withheld = true
			erased++
		} else {
			erased += inner.erase(m.value)
		}
	}
	return erased
}

// beyond is the end of the path of the items that an array of that length has no room for.
func beyond(length int) string { return "[" + strconv.Itoa(length) + ":]" }

// withoutRetired returns JSON without its retired fields, and their number. Any other text stays as it is.
func (s *Shape) withoutRetired(text []byte) (rest []byte, erased int) {
	if !s.Retires() {
		return text, 0
	}
	tree := parse(text)
	if tree != nil {
		erased = s.retired.scopeOf(s.typ).erase(tree)
	}
	if erased == 0 {
		return text, 0
	}
	return tree.appendTo(nil), erased
}

func (s *Shape) isRetiredInGob(path string) bool {
	return s.retired.scopeOf(s.typ).follow(path, scope.gobField).retired()
}

// DroppedFromGob is gobtypes.Dropped without the retired fields.
func (s *Shape) DroppedFromGob(before, after []byte) []string {
	return slices.DeleteFunc(gobtypes.Dropped(before, after), s.isRetiredInGob)
}

// Retires reports whether the type, or a type in it, has retired fields.
func (s *Shape) Retires() bool { return len(s.retired) > 0 }

// Retired returns their paths as they are declared, in order.
func (s *Shape) Retired() (paths []string) {
	for _, ofOne := range s.retired {
		paths = append(paths, ofOne...)
	}
	slices.Sort(paths)
	return paths
}

// HasRetired reports whether storing a value again would erase a retired field.
func (s *Shape) HasRetired(c Codec, stored []byte) bool {
	if !s.Retires() {
		return false
	}
	if c != nil && gobtypes.Is(stored) {
		return slices.ContainsFunc(gobtypes.Dropped(stored, s.known(c, stored)), s.isRetiredInGob)
	}
	count := func(value []byte) int {
		_, text := SplitVersion(value)
		_, erased := s.withoutRetired(text)
		return erased
	}
	found := count(stored)
	return found > 0 && found > count(s.known(c, stored)) // a marshaler of the program's may still write some
}

// RetiredInVain doubts the retired fields that their types still have.
func (s *Shape) RetiredInVain() (doubts []Doubt) {
	eachType(s.typ, func(t reflect.Type) bool {
		for _, path := range s.retired[t] {
			if s.retired.scopeOf(t).follow(path, scope.member).typ != nil {
				why := "is in RetiredFields, and is not erased since the type still has it: remove it from one of the two"
				doubts = append(doubts, Doubt{t.String() + "." + path, why})
			}
		}
		return true
	})
	return doubts
}

// HowToRetire is the advice for fields that the program has removed on purpose.
func (s *Shape) HowToRetire(paths ...string) string {
	t := pointedTo(s.typ)
	if t.Name() == "" { // it can have no methods
		return "return its name from a method RetiredFields() []string of the struct that had it"
	}
	return fmt.Sprintf("give %.100s the method RetiredFields() []string { return %#v }", t, paths)
}
