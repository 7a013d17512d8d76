package idempotency

import (
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"testing"
	"time"
)

func TestFingerprintTellsArgumentsApart(t *testing.T) {
	type (
		Inner struct{ Cents int }
		wider struct {
			Added  *int
			Amount int64 `json:"cents"`
			When   time.Time
			Nested struct{ Sum big.Int }
		}
		private struct{ x int }
	)
	decoded := wider{Amount: 5}
	if err := json.Unmarshal([]byte(`{"When":"0001-01-01T00:00:00Z","Nested":{"Sum":0}}`), &decoded); err != nil {
		t.Fatal(err)
	}
	seen := map[Hash]int{}
	for i, same := range [][]any{
		{Inner{5}, struct{ Inner }{Inner{5}}, wider{Amount: 5}, &decoded},
		{Inner{6}},
		{wider{Amount: 5, Added: new(0)}},
		{wider{Amount: 5, When: time.Unix(1, 0)}},
		{map[string]int{"a": 1, "b": 2}, map[string]int{"b": 2, "a": 1}},
		{map[string]int{"a": 2, "b": 1}},
		{map[string]int{"a": 1, "b": 2, "c": 0}},
		{[]string{"a", "b"}},
		{[]string{"ab", ""}},
		{json.RawMessage(`[1, 2]`), json.RawMessage(`[1,2]`)},
		{*big.NewInt(1)},
		{*big.NewInt(2)},
		{private{1}},
		{private{2}},
	} {
		for j, args := range same {
			got, ok := Fingerprint("pay", reflect.ValueOf(args))
			if group, known := seen[got]; !ok || known != (j > 0) || known && group != i {
				t.Errorf("%+v: ok is %v, known is %v, as one of group %d", args, ok, known, group)
			}
			seen[got] = i
		}
	}
	if _, ok := Fingerprint("pay", reflect.ValueOf(struct{ cache *int }{new(1)})); ok {
		t.Error("a private pointer is followed")
	}
	if got, _ := Fingerprint("pay", reflect.ValueOf(wider{Amount: 5, Added: new(1), When: time.Unix(1, 0).UTC()})); fmt.Sprintf("%x", got) != "a7c5c960cd901a4e5ffd51cf6f9859f3" {
		t.Errorf("stored fingerprints no longer match: %x", got)
	}
}
