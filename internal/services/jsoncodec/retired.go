package jsoncodec

import (
	"cmp"
	"fmt"
	"maps"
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
		if paths := retiredBy(t); len(paths) > 0 {
			slices.Sort(paths)
			all[t] = slices.Compact(paths)
		}
		return true
	})
	return all
}

// retiredBy returns the paths of t, and of the embedded structs whose fields JSON stores among its own. Go's promotion of
// methods is no guide to that: a method of t hides theirs, and t also inherits that of a struct which is stored under
// a name. outer are the types in which t is embedded.
func retiredBy(t reflect.Type, outer ...reflect.Type) (paths []string) {
	own := declaredRetired(t)
	if t.Kind() != reflect.Struct {
		return slices.Clone(own)
	}
	for f := range t.Fields() {
		inner := pointedTo(f.Type)
		if !f.Anonymous || inner == t || slices.Contains(outer, inner) {
			continue
		}
		if slices.Equal(own, declaredRetired(inner)) {
			own = nil
		}
		if inner.Kind() == reflect.Struct && document.TagOf(f).Name == "" {
			paths = append(paths, retiredBy(inner, append(outer, t)...)...)
		}
	}
	return append(paths, own...)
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

// RetiredInVain doubts the retired paths that erase nothing.
func (s *Shape) RetiredInVain(c Codec) (doubts []Doubt) {
	_, versioned := c.(*Versioned)
	isJSON := c == nil || versioned
	eachType(s.typ, func(t reflect.Type) bool {
		for _, path := range s.retired[t] {
			if why := s.retired.scopeOf(t).whyInVain(path, isJSON); why != "" {
				doubts = append(doubts, Doubt{t.String() + "." + path, "is in RetiredFields, and is not erased since " + why})
			}
		}
		return true
	})
	return doubts
}

// whyInVain says why a path leads to no removed field; "" if it may. Another codec than JSON has other names.
func (sc scope) whyInVain(path string, isJSON bool) (why string) {
	end := sc.follow(path, func(at scope, name string) scope {
		isLast := strings.HasSuffix("."+path, "."+name)
		if isJSON {
			why = cmp.Or(why, at.wrongStep(name, isLast))
		}
		return at.member(name)
	})
	if why == "" && end.typ != nil {
		return "the type still has it: remove it from one of the two"
	}
	return why
}

// wrongStep says why a path cannot go on from here by that name; "" if it may.
func (sc scope) wrongStep(name string, isLast bool) string {
	indexed := strings.Contains(name, "[") && !isLast
	switch {
	case transparent(sc.typ) == nil:
	case sc.is(reflect.Slice), indexed:
		return "a path enters a list by [], as in Lines[].Note"
	case sc.is(reflect.Map) && name != "*":
		return "a path enters a map by *, as in Prices.*.Tax"
	case sc.is(reflect.Struct) && !isLast && sc.member(name).typ == nil:
		if f, _ := sc.typ.FieldByName(name); document.TagOf(f).Name != "" {
			return fmt.Sprintf("JSON stores %s as %q: write that in the path", name, document.TagOf(f).Name)
		}
	}
	return ""
}

// CheckType fails if a value both lacks a field of the type and has one that the type lacks. A value of an older or a
// newer release shows only one of the two, so this may be of another type, which still uses what this one has retired.
func (s *Shape) CheckType(c Codec, stored []byte) error {
	tidy, erased := s.withoutRetired(stored)
	if erased == 0 {
		return nil
	}
	has, writes := topMembers(tidy), topMembers(s.known(c, stored))
	isMissing := func(name string) bool { return has[name] == nil }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(writes)), isMissing) {
		return nil
	}
	_, unknown := s.Unknown(c, stored)
	for _, name := range unknown {
		if has[name] != nil {
			return fmt.Errorf("it has the field %s and lacks others, so it may be of another type than %v. If so, rewrite the keys "+
				"with a command of your own. If that field was removed, %s", name, s.typ, s.HowToRetire(name))
		}
	}
	return nil
}

// HowToRetire is the advice for fields that the program has removed on purpose.
func (s *Shape) HowToRetire(paths ...string) string {
	t := pointedTo(s.typ)
	if t.Name() == "" { // it can have no methods
		return "return its name from a method RetiredFields() []string of the struct that had it"
	}
	return fmt.Sprintf("give %.100s the method RetiredFields() []string { return %#v }", t, paths)
}
