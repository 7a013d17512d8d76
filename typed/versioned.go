package typed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Stored is a type that chooses how it is stored: as a key's state, and in [Records] and a [Map] that name no Codec.
// As an argument, a reply or a field of another value it stays JSON.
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
// Each upgrade leads to the next version, and the last to this one. Remove the first when "ringcore service migrate"
// has said that no older value is left. A newer value fails its call with not_supported, for which deferred calls wait.
//
// It panics if there are too many upgrades, or one does not take the type that the one before it makes.
func Versioned(version int, upgrades ...Upgrader) Codec {
	if version <= len(upgrades) {
		panic(fmt.Sprintf("typed.Versioned(%d, …): versions count from 1, so %d upgrades lead at least to version %d", version, len(upgrades), len(upgrades)+1))
	}
	c := &jsoncodec.Versioned{Version: version}
	for i, u := range upgrades {
		if i > 0 && upgrades[i-1].to != u.from {
			panic(fmt.Sprintf("typed.Versioned(%d, …): upgrade %d makes a %v, and the next takes a %v: list them oldest first", version, i, upgrades[i-1].to, u.from))
		}
		c.Upgrades = append(c.Upgrades, u.run)
	}
	return c
}

// Upgrader is one step of [Versioned]. [Upgrade] makes one.
type Upgrader struct {
	from, to reflect.Type
	run      func(text []byte) ([]byte, error)
}

// Upgrade says how a value of one version becomes one of the next. fn runs at each read of an old value, so it must
// depend on nothing but its argument. Stored fields that Old lacks are dropped.
func Upgrade[Old, New any](fn func(Old) (New, error)) Upgrader {
	return Upgrader{from: reflect.TypeFor[Old](), to: reflect.TypeFor[New](), run: func(text []byte) ([]byte, error) {
		var old Old
		if err := json.Unmarshal(text, &old); err != nil {
			return nil, err
		}
		next, err := fn(old)
		if err != nil {
			return nil, err
		}
		return jsoncodec.Marshal(next)
	}}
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
