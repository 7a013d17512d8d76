package jsoncodec

import (
	"bytes"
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
	Clears   []string                       // the paths of the fields that it empties on purpose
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

// Emptied names the fields of the stored type that are set in an old value, and empty after its upgrades, unless one of
// those clears them on purpose.
func (c *Versioned) Emptied(stored *Shape, data []byte) (names []string) {
	upgrades, old, _ := c.due(data)
	if len(upgrades) == 0 {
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
		name := strings.TrimPrefix(path, ".")
		outer := before[path].outer
		outerStays := outer == "" || after.has(outer)
		meant := slices.ContainsFunc(upgrades, func(u Upgrade) bool { return slices.Contains(u.Clears, name) })
		if !after.has(path) && outerStays && !meant {
			names = append(names, name)
		}
	}
	return names
}

// ignores reports whether the upgrades make the same of an old value without the field that Emptied has named, and with
// other values in it. They have then neither moved its content, nor converted it to zero.
func (c *Versioned) ignores(stored *Shape, data []byte, name string) (same bool) {
	defer func() { _ = recover() }() // an upgrade that needs the field
	_, old := SplitVersion(data)
	mark := data[:len(data)-len(old)]
	want, _ := c.current(data, stored.typ)
	upgradedWith := func(change func(*member)) ([]byte, error) {
		tree := parse(old)
		set := make(setFields)
		set.add(stored.typ, tree, "", "")
		for _, m := range slices.Concat(set[name].members, set["."+name].members) {
			change(m)
		}
		return c.current(tree.appendTo(bytes.Clone(mark)), stored.typ)
	}
	without, err := upgradedWith(func(m *member) { m.withheld = true })
	if err != nil || !bytes.Equal(without, want) {
		return false
	}
	for _, probe := range probes {
		got, err := upgradedWith(func(m *member) { m.value = parse([]byte(probe)) })
		if err == nil && !bytes.Equal(got, want) { // most probes are not of the field's type
			return false
		}
	}
	return true
}

// probes are the values that ignores tries. An upgrade may take a number for a size, so none is huge.
var probes = []string{`100`, `100000`, `"7"`, `[100]`, `["7"]`}

// setFields has the fields that are set somewhere in a value, by their paths.
type setFields map[string]setField

type setField struct {
	outer   string    // the path of the field around it, if any
	members []*member // where it is set
}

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
			set[field] = setField{outer, append(set[field].members, m)}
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

// ErrUpgradeLoses matches the error of Check about a loss.
var ErrUpgradeLoses = errors.New("upgrading it loses")

// Check fails if the upgrades of an old value lose data. It returns those of the fields of Emptied whose content may have
// moved to others.
func (c *Versioned) Check(stored *Shape, data []byte) (emptied []string, _ error) {
	if err := c.checkSteps(stored, data); err != nil {
		return nil, err
	}
	upgrades, text, _ := c.due(data)
	for i := range upgrades { // a later upgrade may forget a field that an earlier one has made
		if i > 0 {
			_, text, _ = upgrades[i-1].run(text) // checkSteps has seen it succeed
		}
		value := (&Versioned{Version: c.Version - len(upgrades) + i}).mark(text)
		for _, name := range c.Emptied(stored, value) {
			if c.ignores(stored, value, name) {
				return nil, fmt.Errorf("%w data, since an Upgrade leaves the stored field %s empty: copy it there, or add Clears(%[2]q) to that Upgrade", ErrUpgradeLoses, name)
			}
			emptied = addName(emptied, name)
		}
	}
	return emptied, nil
}

// checkSteps fails if an upgrade does not read a field that is set, the stored type lacks one that the upgrades make, or
// JSON changes what an upgrade takes or makes.
func (c *Versioned) checkSteps(stored *Shape, data []byte) (err error) {
	defer func() {
		if why := recover(); why != nil { // a write must be able to replace such a value
			err = fmt.Errorf("an Upgrade has panicked: %v", why)
		}
	}()
	upgrades, old, err := c.due(data)
	if err != nil || len(upgrades) == 0 {
		return err
	}
	text := old
	made := c.Makes(stored.typ)
	for i, u := range upgrades {
		if path := u.From.Rounded(nil, text); path != "" {
			return fmt.Errorf("%w data, since an Upgrade takes a %v, in which %s %s", ErrUpgradeLoses, u.From.typ, path, whyRounded)
		}
		wanted, _ := stored.withoutRetired(text)
		for _, name := range u.From.Unread(nil, wanted) {
			if made == nil || !bypasses(upgrades, stored.typ, name) {
				return fmt.Errorf("%w the field %s, since the Upgrade from version %d takes a %v, which lacks it: "+
					"see that each version has its Upgrade, or add the field to that type, and copy it. If it was removed on purpose, %s",
					ErrUpgradeLoses, name, c.Version-len(upgrades)+i, u.From.typ, u.From.HowToRetire(name))
			}
		}
		var next any
		next, text, err = u.run(text)
		if err != nil {
			return err
		}
		if i == len(upgrades)-1 && made != nil && made.Kind() != reflect.Struct {
			break // such as a map[string]any, whose numbers the stored type may read exactly
		}
		if loss := u.To.Verify(nil, next, text); loss.Harm > Omitted {
			return fmt.Errorf("%w data, since an Upgrade makes a %v, in which %v", ErrUpgradeLoses, u.To.typ, loss)
		}
	}
	if made == nil {
		return nil
	}
	lost := stored.Unread(nil, text)
	for _, name := range slices.Sorted(maps.Keys(topMembers(old))) {
		unmade := made.Kind() == reflect.Struct && !hasField(made, name)
		if unmade && hasField(stored.typ, name) && !bypasses(upgrades, stored.typ, name) {
			lost = append(lost, name)
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%w the field %s, since the last Upgrade makes a %v: give %v a StoredAs whose upgrades lead to it", ErrUpgradeLoses, lost[0], made, stored.typ)
	}
	return nil
}
