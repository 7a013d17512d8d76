package jsoncodec

import (
	"bytes"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// grafter adds to a new value the members of stored ones that the program does not know. It walks three trees at once:
//
//	stored   what was there
//	known    that, read and written again by this program
//	next     what the program stores now
//
// A member of stored that known has too, or that the Go type declares, is the program's to change or to leave out.
// Any other goes to the same place in next, if that place is still there.
type grafter struct {
	shape *Shape
	codec Codec
	text  []byte // of next
	next  *node  // nil if it is no JSON

	grafts []graft
	lost   []string
	erased []string
	exact  bool // a number in next has got its stored digits back
}

// graft is a member that was added.
type graft struct {
	*member
	holder *node // the object that has it
	path   string
	unread bool // no codec or unmarshaler of the program can have read it
}

// place is one position in the three trees.
type place struct {
	stored, known, next *node        // known is nil if the program leaves the value out
	typ                 reflect.Type // nil if it says nothing about the members
	path                string
}

func (s *Shape) newGrafter(c Codec, next []byte) *grafter {
	return &grafter{shape: s, codec: c, text: next, next: parse(next)}
}

// take adds the unknown members of one stored value. One that the program cannot read has none.
func (g *grafter) take(stored, known []byte) {
	if g.next == nil || bytes.Equal(stored, known) {
		return
	}
	stored, _ = g.shape.withoutRetired(stored)
	p := place{stored: parse(stored), known: parse(known), next: g.next}
	if g.codec == nil {
		p.typ = g.shape.typ
	}
	if p.stored != nil && p.known != nil {
		g.walk(p)
	}
}

func (g *grafter) walk(p place) {
	p.typ = transparent(p.typ)
	switch {
	case p.known != nil && bytes.Equal(p.stored.text, p.known.text):
	case p.stored.isObject() && p.next.isObject():
		for _, m := range p.stored.members {
			g.walkMember(p, m)
		}
	case p.stored.isList() && p.known.isList() && p.next.isList():
		g.walkList(p)
	case p.typ == nil && p.isRounded():
		p.next.text = p.stored.text
		g.exact = true
	}
}

// isRounded reports whether p is a long number that the program has read as a float64, and left as it was.
func (p place) isRounded() bool {
	if p.known == nil || !bytes.Equal(p.known.text, p.next.text) || !document.HasLongNumber(p.stored.text) {
		return false
	}
	stored, storedErr := strconv.ParseFloat(string(p.stored.text), 64)
	known, knownErr := strconv.ParseFloat(string(p.known.text), 64)
	return storedErr == nil && knownErr == nil && stored == known
}

// transparent returns the struct, map or list behind t's pointers, if encoding/json itself reads it; else nil.
func transparent(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || t.Kind() == reflect.Interface || unmarshals(reflect.PointerTo(t)) {
		return nil
	}
	return t
}

// walkMember handles the member m of the object p.stored.
func (g *grafter) walkMember(p place, m *member) {
	name := m.name
	label := m.name
	inner := place{stored: m.value}
	var declared *document.Field
	switch {
	case p.typ == nil:
	case p.typ.Kind() == reflect.Map:
		inner.typ = p.typ.Elem()
		label = "*" // the keys are data
	case p.typ.Kind() == reflect.Struct:
		declared = document.FieldNamed(p.typ, name)
	}
	if declared != nil {
		name = declared.Name
		inner.typ = declared.Type
	}
	inner.path = strings.TrimPrefix(p.path+"."+label, ".")
	inner.known = p.known.find(name).node()
	switch next := p.next.find(name); {
	case next != nil && next.added: // from another version
	case next != nil:
		inner.next = next.value
		g.walk(inner)
	case declared != nil && declared.Type.Kind() == reflect.Struct && !declared.Indirect:
		// omitzero has left the struct out, judging only by the fields that the program knows.
		inner.next = &node{text: []byte("{}")}
		g.walk(inner)
		if len(inner.next.added) > 0 {
			p.next.add(m, inner.next)
		}
	case inner.typ == nil && inner.known == nil:
		g.grafts = append(g.grafts, graft{p.next.add(m, m.value), p.next, inner.path, p.typ != nil})
	}
}

// walkList handles a list. Its items have no names, so only one that the program has left unchanged can be found again.
func (g *grafter) walkList(p place) {
	if len(p.known.items) > len(p.stored.items) {
		p.known = &node{items: p.known.items[:len(p.stored.items)]} // an array that is longer here
	}
	if p.typ != nil {
		for _, extra := range p.stored.items[len(p.known.items):] { // of an array that is shorter here
			g.lose(p.path+beyond(len(p.known.items)), extra)
		}
	}
	inner := place{typ: elemOf(p.typ), path: p.path + "[]"}
	found, allFound := findItems(p.known.items, p.next.items)
	unchanged := make(map[*node]bool, len(found))
	for _, item := range found {
		unchanged[item] = true
	}
	for i, known := range p.known.items {
		inner.stored = p.stored.items[i]
		inner.known = known
		inner.next = found[i]
		switch {
		case inner.next != nil:
			g.walk(inner)
		case !allFound: // else the item was removed, and nothing has taken its place
			g.noteLost(inner, p.next.item(i) != nil && !unchanged[p.next.item(i)])
		}
	}
}

// noteLost names the unknown members of the item at p, which the new list lacks. Unless it was edited in its place, the
// program may have removed it and added another.
func (g *grafter) noteLost(p place, edited bool) {
	var trial grafter
	p.next = parse(p.known.text)
	trial.walk(p)
	for _, path := range trial.lost {
		g.lost = addName(g.lost, path)
	}
	for _, added := range trial.grafts {
		if edited && added.unread {
			g.lose(added.path, added.value)
		} else {
			g.lost = addName(g.lost, added.path)
		}
	}
}

// lose notes a value that the new one certainly lacks.
func (g *grafter) lose(path string, value *node) {
	g.lost = addName(g.lost, path)
	if !document.LooksZero(value.text) {
		g.erased = addName(g.erased, path)
	}
}

// findItems returns for each item of before the same item in after, or nil, and whether that is all of after. Equal
// items keep their order. If their number has changed other than by appending, it is not known which is which.
func findItems(before, after []*node) (found []*node, all bool) {
	same := func(a, b *node) bool { return bytes.Equal(a.text, b.text) }
	if len(after) >= len(before) && slices.EqualFunc(before, after[:len(before)], same) {
		return after[:len(before)], len(after) == len(before)
	}
	left := make(map[string]int)
	for _, item := range before {
		left[string(item.text)]++
	}
	equals := make(map[string][]*node)
	for _, item := range after {
		equals[string(item.text)] = append(equals[string(item.text)], item)
	}
	found = make([]*node, len(before))
	count := 0
	for i, item := range before {
		text := string(item.text)
		if len(equals[text]) == left[text] {
			found[i] = equals[text][0]
			equals[text] = equals[text][1:]
			left[text]--
			count++
		}
	}
	return found, count == len(after)
}

// finish returns the new value with what was added.
func (g *grafter) finish() ([]byte, Report) {
	if len(g.grafts) == 0 && !g.exact {
		return g.text, Report{Lost: g.lost, Erased: g.erased}
	}
	if g.codec != nil || g.shape.opaque {
		g.withholdWhatIsRead()
	}
	report := Report{Lost: g.lost, Erased: g.erased}
	for _, added := range g.grafts {
		if added.withheld {
			continue
		}
		report.Kept = addName(report.Kept, added.path)
		isSet := !document.LooksZero(added.value.text)
		inList := strings.Contains(added.path, "[]")
		if isSet && inList && added.unread {
			report.Pinned = addName(report.Pinned, added.path)
		}
		if isSet {
			report.Set = addName(report.Set, added.path)
		}
		if inList {
			report.AtRisk = addName(report.AtRisk, added.path)
		}
	}
	return g.next.appendTo(nil), report
}

// maxTrials is how many grafts are tried one by one.
const maxTrials = 32

// withholdWhatIsRead takes back the grafts that change what the program reads. An unmarshaler of its own may know a
// member that it does not write, such as the former name of a field.
func (g *grafter) withholdWhatIsRead() {
	want := g.shape.known(g.codec, g.text)
	readsAs := func(text []byte) bool { return bytes.Equal(g.shape.known(g.codec, text), want) }
	if readsAs(g.next.appendTo(nil)) {
		return
	}
	if !readsAs(g.text) { // its encoding varies, and shows nothing
		return
	}
	for _, added := range g.grafts {
		added.withheld = true
	}
	for i, added := range g.grafts {
		if i >= maxTrials {
			g.lost = addName(g.lost, added.path)
			continue
		}
		added.withheld = false
		withIt := g.next.appendTo(nil)
		added.withheld = !readsAs(withIt)
	}
}
