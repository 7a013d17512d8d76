package jsoncodec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Versioned is the Codec of typed.Versioned. Version 1 is plain JSON, and any other
//
//	"v" | the version in decimal | ":" | JSON
//
// That is no JSON, so a program without versions fails to read it, and cannot take it for its own.
type Versioned struct {
	Version  int
	Upgrades []Upgrade // each makes the next version, and the last makes Version

	upgraded atomic.Bool
}

// HasUpgraded reports whether c has read an old value in this process. Until then no write can stem from one.
func (c *Versioned) HasUpgraded() bool { return c.upgraded.Load() }

// ErrNewer matches the error of a value whose version the program does not know yet. Its code is not_supported.
var ErrNewer = errors.New("a value is of a newer version")

type newerError struct{ coded *wire.Error }

func (e newerError) Error() string        { return e.coded.Error() }
func (e newerError) Unwrap() error        { return e.coded }
func (e newerError) Is(target error) bool { return target == ErrNewer }

func newer(stored, known int) error {
	return newerError{wire.Errorf(wire.NotSupported,
		"a value is of version %d, and this release knows none after %d: run the newer release on all nodes", stored, known)}
}

// SplitVersion returns the version of a value, and its JSON.
func SplitVersion(data []byte) (version int, text []byte) {
	rest, marked := bytes.CutPrefix(data, []byte("v"))
	if !marked {
		return 1, data
	}
	digits, text, _ := bytes.Cut(rest, []byte(":"))
	version, err := strconv.Atoi(string(digits))
	if err != nil || version < 2 {
		return 1, data
	}
	return version, text
}

// mark puts the version before the JSON of a value.
func (c *Versioned) mark(text []byte) []byte {
	if c.Version == 1 {
		return text
	}
	return fmt.Appendf(nil, "v%d:%s", c.Version, text)
}

// due returns the upgrades that a value needs, and its JSON.
func (c *Versioned) due(data []byte) (_ []Upgrade, text []byte, _ error) {
	version, text := SplitVersion(data)
	oldest := c.Version - len(c.Upgrades)
	switch {
	case version > c.Version:
		return nil, nil, newer(version, c.Version)
	case version < oldest:
		return nil, nil, fmt.Errorf("it is of version %d, and this release upgrades none before %d: put that Upgrade back, and run ringcore service migrate", version, oldest)
	}
	return c.Upgrades[version-oldest:], text, nil
}

// current returns a value of any version as the JSON of the current one, which is to be read as a t.
func (c *Versioned) current(data []byte, t reflect.Type) ([]byte, error) {
	upgrades, old, err := c.due(data)
	if len(upgrades) == 0 {
		return old, err
	}
	c.upgraded.Store(true)
	text := old
	for i, u := range upgrades {
		_, text, err = u.run(text)
		if err != nil {
			return nil, fmt.Errorf("upgrade it from version %d: %w", c.Version-len(upgrades)+i, err)
		}
	}
	if c.Makes(t) != nil {
		return withBypassing(upgrades, t, old, text)
	}
	return text, nil
}

// ifCurrent returns the JSON of a value of the current version, and else nil. Only such a value has unknown fields to
// keep: of an older one, its upgrade says what stays.
func (c *Versioned) ifCurrent(data []byte) []byte {
	if version, text := SplitVersion(data); version == c.Version {
		return text
	}
	return nil
}

// Marshal encodes v, which is of the current version.
func (c *Versioned) Marshal(v any) ([]byte, error) {
	text, err := Marshal(v)
	if err != nil {
		return nil, err
	}
	return c.mark(text), nil
}

// Unmarshal upgrades data, and decodes it.
func (c *Versioned) Unmarshal(data []byte, v any) error {
	text, err := c.current(data, reflect.TypeOf(v))
	if err != nil {
		return err
	}
	return Unmarshal(text, v)
}

// Type returns the type whose shape s is.
func (s *Shape) Type() reflect.Type { return s.typ }

// OwnCodec returns the codec that the type has chosen for itself. It remembers what ask has answered.
func (s *Shape) OwnCodec(ask func(reflect.Type) Codec) Codec {
	if s.own.Load() == nil {
		c := ask(s.typ)
		s.own.CompareAndSwap(nil, &c)
	}
	return *s.own.Load()
}
