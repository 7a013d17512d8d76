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

// Stored is implemented by a type that chooses its own storage codec. The codec is used when the type is a key's state,
// or the value type of a [Records] or [Map] that sets no Codec of its own. The codec is not used when the type is an
// argument, a reply or a field of another value: there the type is plain JSON by default.
type Stored interface {
	// StoredAs returns the codec. It is called on a zero value of the type, and its result is cached.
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

// Versioned returns a Codec for a stored type whose meaning has changed between releases, as when an amount changes
// from dollars to cents. The codec writes JSON together with the version number, and upgrades older values as it reads
// them. A value that was stored without a version number counts as version 1.
//
//	func (Account) StoredAs() typed.Codec { return typed.Versioned(2, typed.Upgrade(toCents)) }
//
// List the upgrades oldest first. Each converts a value to the next version, and the last converts it to the current
// version. You can remove the oldest upgrade once "ringcore service migrate" reports that no old value is left.
//
// During a rollout, a node with the old release may read a value that has a newer version than it knows. The call then
// fails with not_supported. A timer, message or task that fails in this way is retried, which gives the rollout time to
// finish.
//
// Versioned panics if there are more than version-1 upgrades, or if an upgrade's input type is not the previous one's
// output type.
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

// Upgrade returns a step for [Versioned], in which fn converts a value from one version to the next. fn runs each time
// that an old value is read, so it must depend only on its argument.
//
// Ringcore does not overwrite an old value if its upgrade loses data, for example because the stored value has a field
// that the type Old lacks. A command that would overwrite the value fails, and so does "ringcore service migrate".
// "ringcore service check" names the field. If the service has the setting unknown-fields=warn, the command succeeds
// with a warning instead, but the migration still fails.
//
// To drop a field on purpose, either list it as retired (see [Retiring]), or declare it in Old and leave it out of New.
// If New still has the field, and fn leaves it empty on purpose, declare that with [Upgrader.Clears].
func Upgrade[Old, New any](fn func(Old) (New, error)) Upgrader {
	return Upgrader{jsoncodec.Upgrade{From: jsoncodec.ShapeOf[Old](), To: jsoncodec.ShapeOf[New](), Make: func(text []byte) (any, error) {
		var old Old
		if err := jsoncodec.Unmarshal(text, &old); err != nil {
			return nil, err
		}
		return fn(old)
	}}}
}

// Clears declares that the upgrade empties these fields on purpose, so that Ringcore does not report them as lost. The
// fields are named as in JSON, such as "Note", "Owner.Name", "Lines[].Color" in a list, or "Prices.*.Tax" in a map.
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

// version returns the version of the values which s writes.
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
