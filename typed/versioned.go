package typed

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Stored is implemented by a type that chooses its own storage codec. The codec is used when the type is a key's
// state, or the value of [Records] or a [Map] without a Codec. As an argument, a reply or a field of another value,
// the type is still plain JSON.
type Stored interface {
	// StoredAs is called on a zero value, and its result is kept.
	StoredAs() Codec
}

// storedAs returns the codec of a type that is [Stored] or points to one; else nil.
func storedAs(t reflect.Type) jsoncodec.Codec {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if own, ok := reflect.TypeAssert[Stored](reflect.New(t)); ok {
		return own.StoredAs()
	}
	return nil
}

// Versioned returns a Codec for values whose meaning has changed. It writes JSON with the version, and upgrades older
// values as it reads them. A value without a version is of version 1.
//
//	func (Account) StoredAs() typed.Codec { return typed.Versioned(2, typed.Upgrade(toCents)) }
//
// List the upgrades oldest first: each converts to the next version, and the last to the current one. You can
// remove the oldest once "ringcore service migrate" reports that no old value is left. Reading a value of a newer
// version fails the call with not_supported; timers, messages and tasks then wait for the rollout.
//
// Versioned panics if there are too many upgrades, or if an upgrade's input type is not the previous one's output
// type.
func Versioned(version int, upgrades ...Upgrader) Codec {
	if version <= len(upgrades) {
		panic(fmt.Sprintf("typed.Versioned(%d, …): versions count from 1, so %d upgrades lead at least to version %d", version, len(upgrades), len(upgrades)+1))
	}
	c := &jsoncodec.Versioned{Version: version}
	for i, u := range upgrades {
		if i > 0 && upgrades[i-1].step.To != u.step.From {
			panic(fmt.Sprintf("typed.Versioned(%d, …): upgrade %d makes a %v, and the next takes a %v: list them oldest first", version, i, upgrades[i-1].step.To.Type(), u.step.From.Type()))
		}
		c.Upgrades = append(c.Upgrades, u.step)
	}
	return c
}

// Upgrader is one step of [Versioned]. [Upgrade] makes one.
type Upgrader struct{ step jsoncodec.Upgrade }

// Upgrade says how a value of one version becomes one of the next. fn runs at each read of an old value, so it must
// depend on nothing but its argument.
//
// An old value is not replaced if its upgrade loses data: the command or the migration fails, and "ringcore service
// check" names the field. With the setting unknown-fields=warn, only the migration fails. To drop a field on purpose,
// retire it ([Retiring]), or keep it in Old and leave it out of New. To empty one that New still has, use [Upgrader.Clears].
func Upgrade[Old, New any](fn func(Old) (New, error)) Upgrader {
	return Upgrader{jsoncodec.Upgrade{From: jsoncodec.ShapeOf[Old](), To: jsoncodec.ShapeOf[New](), Make: func(text []byte) (any, error) {
		var old Old
		if err := jsoncodec.Unmarshal(text, &old); err != nil {
			return nil, err
		}
		return fn(old)
	}}}
}

// Clears declares that the upgrade empties these fields on purpose. They are named as in JSON, such as "Note",
// "Owner.Name", "Lines[].Color" in a list, or "Prices.*.Tax" in a map.
func (u Upgrader) Clears(fields ...string) Upgrader {
	u.step.Clears = slices.Concat(u.step.Clears, fields)
	return u
}

// unchanged reports whether next is what stored reads as. An upgrade alone is no change: storing it would take the
// value from an older release for nothing.
func (s storing) unchanged(next, stored []byte) bool {
	if s.version() == 1 || s.isCurrent(stored) {
		return bytes.Equal(next, stored)
	}
	upgraded, err := s.upgrade(stored)
	return err == nil && bytes.Equal(next, upgraded)
}

// upgrade returns a value in the current version.
func (s storing) upgrade(value []byte) ([]byte, error) {
	v, err := s.unmarshal(value)
	if err != nil {
		return nil, err
	}
	return s.marshal(v)
}

// misfit says why the upgrades are doubtful; nil if they lead to the stored type.
func (s storing) misfit() []jsoncodec.Doubt {
	c, ok := s.codec.(*jsoncodec.Versioned)
	if !ok || c.Makes(s.shape.Type()) == nil {
		return nil
	}
	why := fmt.Sprintf("is stored with a last Upgrade that makes a %v: give it a StoredAs whose upgrades lead to it", c.Makes(s.shape.Type()))
	return []jsoncodec.Doubt{{Subject: s.shape.Type().String(), Why: why}}
}

// dropped is jsoncodec.Versioned.Check, with a sentence for each field.
func (s storing) dropped(value []byte) (warnings []string, _ error) {
	c, ok := s.codec.(*jsoncodec.Versioned)
	if !ok {
		return nil, nil
	}
	emptied, err := c.Check(s.shape, value)
	for _, field := range emptied {
		warnings = append(warnings, fmt.Sprintf("an Upgrade leaves the stored field %s empty: if that is meant, add Clears(%[1]q) to it", field))
	}
	return warnings, err
}

// checkUpgrade precedes a write that replaces an old value with its upgrade.
func (s storing) checkUpgrade(tx *ringcore.Tx, at location, old []byte) error {
	warnings, err := s.dropped(old)
	for _, text := range warnings {
		at.warn(tx, "field_lost", text, text)
	}
	return err
}

// checkReplaced is checkUpgrade for a handler's write. It only warns if the handler has not read the old value, or the
// service's setting says so.
func (s storing) checkReplaced(tx *ringcore.Tx, at location) error {
	c, ok := s.codec.(*jsoncodec.Versioned)
	if !ok || !c.HasUpgraded() {
		return nil
	}
	old, found := at.load(tx)
	if !found {
		return nil
	}
	err := s.checkUpgrade(tx, at, old)
	switch {
	case !errors.Is(err, jsoncodec.ErrUpgradeLoses):
	case dropsUnknown(tx):
		at.warn(tx, "field_lost", err.Error(), "a write has replaced a value of an older version: "+err.Error())
	case mayHaveRead(tx, at) || memoOf(tx).upgraded:
		return s.refuseLoss(tx, at, err.Error())
	default:
		at.warn(tx, "field_replaced", s.shape.Type().String(), "a Put has replaced a value of an older version without reading it: "+err.Error())
	}
	return nil
}

// noteUpgraded follows each read of an old value. It warns if the call's first was not read whole.
func (s storing) noteUpgraded(tx *ringcore.Tx, at location, value []byte) {
	if memoOf(tx).upgraded {
		return
	}
	memoOf(tx).upgraded = true
	if _, err := s.dropped(value); err != nil {
		at.warn(tx, fieldAtRisk, s.shape.Type().String(), "a value of an older version is not read whole: "+err.Error())
	}
}

// version is that of the values which s writes.
func (s storing) version() int {
	if c, ok := s.codec.(*jsoncodec.Versioned); ok {
		return c.Version
	}
	return 1
}

func (s storing) isCurrent(value []byte) bool {
	version, _ := jsoncodec.SplitVersion(value)
	return version == s.version()
}

// isOld reports whether a value that s has read needed an upgrade.
func (s storing) isOld(value []byte) bool { return s.version() > 1 && !s.isCurrent(value) }
