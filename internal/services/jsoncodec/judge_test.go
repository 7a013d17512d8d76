package jsoncodec

import (
	"encoding/json"
	"reflect"
	"sync"
	"testing"
)

func TestTypesOfEncodingJSONAreNotReadBack(t *testing.T) {
	if s := ShapeOf[map[json.Number]json.RawMessage](); s.custom || s.opaque || s.Lossy() {
		t.Errorf("custom: %v, opaque: %v, lossy: %v", s.custom, s.opaque, s.Lossy())
	}
}

func TestLocksAreNotDoubted(t *testing.T) {
	type guarded struct {
		sync.Mutex
		Count int
	}
	type nested struct{ guarded }
	type shared struct {
		*sync.RWMutex
		sync.Once
		Count int
	}
	type cached struct {
		sync.Map
		Count int
	}
	for typ, want := range map[reflect.Type]bool{
		reflect.TypeFor[guarded]():                   false,
		reflect.TypeFor[nested]():                    false,
		reflect.TypeFor[shared]():                    false,
		reflect.TypeFor[cached]():                    true,
		reflect.TypeFor[struct{ Lock sync.Mutex }](): false,
		reflect.TypeFor[struct{ Seen sync.Map }]():   true,
	} {
		doubts := ShapeFor(typ).Doubts(nil)
		if got := len(doubts) > 0; got != want {
			t.Errorf("%v is doubted: %v, want %v: %v", typ, got, want, doubts)
		}
	}
}
