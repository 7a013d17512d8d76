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
	Run      func(text []byte) ([]byte, error)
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
	before := setFields(stored.typ, old)
	after := setFields(stored.typ, text)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !after[name] {
			names = addName(names, name)
		}
	}
	return names
}

// setFields returns the names of the fields of t that are set in an object.
func setFields(t reflect.Type, text []byte) map[string]bool {
	t = pointedTo(t)
	if t.Kind() != reflect.Struct {
		return nil
	}
	set := make(map[string]bool)
	for name, value := range topMembers(text) {
		if f := document.FieldNamed(t, name); f != nil && !document.LooksZero(value) {
			set[f.Name] = true
		}
	}
	return set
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

// ErrUpgradeLoses matches the error of Dropped about a field.
var ErrUpgradeLoses = errors.New("upgrading it loses the field")

// Dropped names the fields of an old value that are set, and that its upgrades drop. It fails if that cannot be meant:
// the stored type has such a field, or lacks one that the upgrades make.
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
	for _, u := range upgrades {
		for _, name := range u.From.Unread(nil, text) {
			switch {
			case bypasses(upgrades, stored.typ, name):
			case hasField(stored.typ, name), hasPath(stored.typ, name):
				return nil, fmt.Errorf("%w %s, since an Upgrade takes a %v, which lacks it: add it there, and copy or ignore it", ErrUpgradeLoses, name, u.From.typ)
			default:
				dropped = addName(dropped, name)
			}
		}
		text, err = u.Run(text)
		if err != nil {
			return nil, err
		}
	}
	made := c.Makes(stored.typ)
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
		return nil, fmt.Errorf("%w %s, since the last Upgrade makes a %v: give %v a StoredAs whose upgrades lead to it", ErrUpgradeLoses, lost[0], made, stored.typ)
	}
	return dropped, nil
}
