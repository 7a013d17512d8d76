package typed_test

import (
	"errors"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/typed"
)

type peak struct{ Millis int }

func (*peak) StoredAs() typed.Codec {
	return typed.Versioned(2, typed.Upgrade(func(old struct{ Seconds int }) (peak, error) { return peak{1000 * old.Seconds}, nil }))
}

func TestVersionsMerge(t *testing.T) {
	peaks := typed.Mergeable[peak]{Merge: func(a, b peak) peak { return peak{max(a.Millis, b.Millis)} }}
	older := ringcore.Record{Value: []byte(`{"Seconds":2}`)}
	newer := ringcore.Record{Value: []byte(`v2:{"Millis":5,"Later":1}`)}
	for _, merged := range []ringcore.Record{peaks.Vnode().Merge(nil, older, newer), peaks.Vnode().Merge(nil, newer, older)} {
		if want := `v2:{"Millis":2000,"Later":1}`; string(merged.Value) != want {
			t.Errorf("got %s, want %s", merged.Value, want)
		}
	}
}

func TestPointerIsStoredAsItsTarget(t *testing.T) {
	var peaks typed.Records[*peak]
	if got, err := peaks.Parse([]byte(`{"Seconds":2}`)); err != nil || got.Millis != 2000 {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := peaks.Parse([]byte(`v3:{}`)); !errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
		t.Errorf("a newer version: %v", err)
	}
}

func TestUpgradesMustFormAChain(t *testing.T) {
	length := typed.Upgrade(func(s string) (int, error) { return len(s), nil })
	for version, upgrades := range map[int][]typed.Upgrader{0: nil, 1: {length}, 3: {length, length}} {
		func() {
			defer func() { _ = recover() }()
			typed.Versioned(version, upgrades...)
			t.Errorf("version %d took %d upgrades", version, len(upgrades))
		}()
	}
}
