package workflow

import (
	"reflect"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/typed"
)

// checkWhole fails for a state that typed.Update would store without an unexported field, taking that for a cache.
func checkWhole[S any](state *S) error {
	shape := jsoncodec.ShapeOf[S]()
	if !shape.Lossy() || reflect.ValueOf(state).Elem().IsZero() {
		return nil
	}
	t := shape.Type()
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var codec typed.Codec
	if own, ok := reflect.TypeAssert[typed.Stored](reflect.New(t)); ok {
		codec = own.StoredAs()
	}
	_, err := typed.Encode(nil, codec, *state, nil)
	return err
}
