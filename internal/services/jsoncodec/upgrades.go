package jsoncodec

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// Upgrade makes the next version of a value.
type Upgrade struct {
	From, To *Shape
	Make     func(text []byte) (any, error) // returns a value of the type To
}

// run returns the next version of a value, and its JSON.
func (u Upgrade) run(old []byte) (next any, text []byte, err error) {
	next, err = u.Make(old)
	if err != nil {
		return nil, nil, err
	}
	text, err = Marshal(next)
	return next, text, err
}

// Makes returns the type that the upgrades lead to, if that is not the stored type t; else nil. A struct that embeds a
// versioned type inherits such upgrades.
func (c *Versioned) Makes(t reflect.Type) reflect.Type {
	if len(c.Upgrades) == 0 {
		return nil
	}
	made := pointedTo(c.Upgrades[len(c.Upgrades)-1].To.typ)
	if made == pointedTo(t) {
		return nil
	}
	return made
}

func pointedTo(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// hasField reports whether t is a struct that reads a member of that name.
func hasField(t reflect.Type, name string) bool {
	t = pointedTo(t)
	if t == nil || t.Kind() != reflect.Struct {
		return false
	}
	return slices.ContainsFunc(document.Fields(t), func(f document.Field) bool { return strings.EqualFold(f.Name, name) })
}

// hasPath reports whether t has the field at a path, as in a Report.
func hasPath(t reflect.Type, path string) bool {
	for step := range strings.SplitSeq(strings.TrimPrefix(strings.ReplaceAll(path, "[]", ".*"), "."), ".") {
		t = pointedTo(t)
		switch kind := t.Kind(); {
		case step == "*" && (kind == reflect.Map || kind == reflect.Slice || kind == reflect.Array):
			t = t.Elem()
		case kind == reflect.Struct && document.FieldNamed(t, step) != nil:
			t = document.FieldNamed(t, step).Type
		default:
			return false
		}
	}
	return true
}

// Emptied names the fields of the stored type that are set in an old value, and empty after its upgrades.
func (c *Versioned) Emptied(stored *Shape, data []byte) (names []string) {
	version, old := SplitVersion(data)
	if version == c.Version {
		return nil
	}
	text, err := c.current(data, stored.typ)
	if err != nil {
		return nil
	}
	before := make(setFields)
	before.add(stored.typ, parse(old), "", "")
	after := make(setFields)
	after.add(stored.typ, parse(text), "", "")
	for _, path := range slices.Sorted(maps.Keys(before)) {
		outer := before[path]
		if !after.has(path) && (outer == "" || after.has(outer)) {
			names = addName(names, strings.TrimPrefix(path, "."))
		}
	}
	return names
}

// setFields maps the path of each field that is set somewhere in a value to that of the field around it, if any.
type setFields map[string]string

func (set setFields) has(path string) bool {
	_, found := set[path]
	return found
}

// add notes the fields of t that are set in n, which lies at path, inside the field outer.
func (set setFields) add(t reflect.Type, n *node, path, outer string) {
	t = pointedTo(t)
	if t == nil || n == nil || len(path) > longestPath {
		return
	}
	for _, item := range n.items {
		set.add(elemOf(t), item, path+"[]", outer)
	}
	for _, m := range n.members {
		if t.Kind() != reflect.Struct {
			set.add(elemOf(t), m.value, path+".*", outer)
		} else if f := document.FieldNamed(t, m.name); f != nil && !document.LooksZero(m.value.text) {
			field := path + "." + f.Name
			set[field] = outer
			set.add(f.Type, m.value, field, field)
		}
	}
}

// topMembers returns the members of an object; nil for any other text.
func topMembers(text []byte) (members map[string]json.RawMessage) {
	_ = json.Unmarshal(text, &members)
	return members
}

// bypasses reports whether a member belongs to the stored type t, and to no type of the upgrades.
func bypasses(upgrades []Upgrade, t reflect.Type, name string) bool {
	knows := func(u Upgrade) bool {
		return pointedTo(u.From.typ).Kind() != reflect.Struct || hasField(u.From.typ, name) || hasField(u.To.typ, name)
	}
	return hasField(t, name) && !slices.ContainsFunc(upgrades, knows)
}

// withBypassing returns what upgrades have made of old, with the members that are none of their business.
func withBypassing(upgrades []Upgrade, t reflect.Type, old, upgraded []byte) ([]byte, error) {
	members := topMembers(upgraded)
	if members == nil {
		return upgraded, nil
	}
	for name, value := range topMembers(old) {
		if members[name] == nil && bypasses(upgrades, t, name) {
			members[name] = value
		}
	}
	return Marshal(members)
}

// ErrUpgradeLoses matches the error of Dropped about a loss.
var ErrUpgradeLoses = errors.New("upgrading it loses")

// Dropped names the fields of an old value that are set, and that its upgrades drop. It fails if that cannot be meant:
// the stored type has such a field or lacks one that the upgrades make, or JSON changes what an upgrade takes or makes.
func (c *Versioned) Dropped(stored *Shape, data []byte) (dropped []string, err error) {
	defer func() {
		if why := recover(); why != nil { // a write must be able to replace such a value
			err = fmt.Errorf("an Upgrade has panicked: %v", why)
		}
	}()
	upgrades, old, err := c.due(data)
	if err != nil || len(upgrades) == 0 {
		return nil, err
	}
	text := old
	made := c.Makes(stored.typ)
	for i, u := range upgrades {
		if path := u.From.Rounded(nil, text); path != "" {
			return nil, fmt.Errorf("%w data, since an Upgrade takes a %v, in which %s %s", ErrUpgradeLoses, u.From.typ, path, whyRounded)
		}
		for _, name := range u.From.Unread(nil, text) {
			switch {
			case bypasses(upgrades, stored.typ, name):
			case hasField(stored.typ, name), hasPath(stored.typ, name):
				return nil, fmt.Errorf("%w the field %s, since an Upgrade takes a %v, which lacks it: add it there, and copy or ignore it", ErrUpgradeLoses, name, u.From.typ)
			default:
				dropped = addName(dropped, name)
			}
		}
		var next any
		next, text, err = u.run(text)
		if err != nil {
			return nil, err
		}
		if i == len(upgrades)-1 && made != nil && made.Kind() != reflect.Struct {
			break // such as a map[string]any, whose numbers the stored type may read exactly
		}
		if loss := u.To.Verify(nil, next, text); loss.Harm > Omitted {
			return nil, fmt.Errorf("%w data, since an Upgrade makes a %v, in which %v", ErrUpgradeLoses, u.To.typ, loss)
		}
	}
	if made == nil {
		return dropped, nil
	}
	lost := stored.Unread(nil, text)
	for _, name := range slices.Sorted(maps.Keys(topMembers(old))) {
		unmade := made.Kind() == reflect.Struct && !hasField(made, name)
		if unmade && hasField(stored.typ, name) && !bypasses(upgrades, stored.typ, name) {
			lost = append(lost, name)
		}
	}
	if len(lost) > 0 {
		return nil, fmt.Errorf("%w the field %s, since the last Upgrade makes a %v: give %v a StoredAs whose upgrades lead to it", ErrUpgradeLoses, lost[0], made, stored.typ)
	}
	return dropped, nil
}
