package typed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// damaged stands in an answer for a result that would not read back as it was. The method has done its work, so
// only a reader of the value fails. It is the Codec of its Remains.
type damaged struct {
	JSON    `json:"-"`
	Why     string `json:"why"`
	Remains []byte `json:"remains"`           // the result as JSON
	Doubted bool   `json:"doubted,omitempty"` // its type had a part that JSON cannot hold
	Cache   bool   `json:"cache,omitempty"`   // what is lost may be a cache. Only from a worker to its node, and never stored
}

// damagedPrefix is of the same form as encodedPrefix.
const damagedPrefix = `[0,"typed.damaged",`

// wrapDamaged returns the value of an answer for a result of type t, unless that has no JSON at all.
func wrapDamaged(t reflect.Type, result any, why error) ([]byte, error) {
	d, err := newDamaged(t, result, why)
	if err != nil {
		return nil, err
	}
	return d.wrap(), nil
}

func newDamaged(t reflect.Type, result any, why error) (damaged, error) {
	remains, err := JSON{}.Marshal(result)
	if err != nil {
		return damaged{}, err
	}
	return damaged{Why: why.Error(), Remains: jsoncodec.ShapeFor(t).MarkReplaced(result, remains), Doubted: doubtful(t)}, nil
}

func (d *damaged) wrap() []byte {
	text, _ := json.Marshal(d) // strings and bytes always encode
	return slices.Concat([]byte(damagedPrefix), text, []byte("]"))
}

// parseDamaged returns nil if value is not from wrapDamaged.
func parseDamaged(value []byte) *damaged {
	text, wrapped := bytes.CutPrefix(value, []byte(damagedPrefix))
	if !wrapped {
		return nil
	}
	d := new(damaged)
	if err := json.Unmarshal(bytes.TrimSuffix(text, []byte("]")), d); err != nil {
		return nil
	}
	return d
}

func doubtful(t reflect.Type) bool { return len(jsoncodec.ShapeFor(t).Doubts(nil)) > 0 }

// Unmarshal reads the remains as they are, or into a type that has been mended and has no place for what was lost.
func (d *damaged) Unmarshal(remains []byte, v any) error {
	err := json.Unmarshal(remains, v)
	if _, raw := v.(*json.RawMessage); raw {
		return err
	}
	again, _ := d.Marshal(v) // else it differs
	mended := d.Doubted && !doubtful(reflect.TypeOf(v).Elem())
	if err == nil && mended && bytes.Equal(again, remains) {
		return nil
	}
	return fmt.Errorf(`the command or task has run, but a part of its result is lost (%s). To go on without that part, tag its field json:"-", or read the result as a json.RawMessage`, d.Why)
}
