package jsoncodec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

type (
	item struct{ N int }
	base struct{ ID int }
	// order is a stored value as an older release knows it.
	order struct {
		base
		Note   string          `json:"note,omitempty"`
		Owner  *item           `json:",omitempty"`
		Wallet item            `json:",omitzero"`
		Prices map[string]item `json:",omitempty"`
		Lines  []item          `json:",omitempty"`
		At     time.Time       `json:",omitzero"`
		Free   any             `json:",omitempty"`
	}
)

// change reads stored as a T, changes it, and returns what is stored then.
func change[T any](t *testing.T, c Codec, stored string, fn func(*T)) (string, Report) {
	t.Helper()
	var v T
	shape := ShapeOf[T]()
	suspect, err := shape.Unmarshal(c, []byte(stored), &v)
	if err != nil {
		t.Fatalf("%s: %v", stored, err)
	}
	fn(&v)
	next, err := Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var report Report
	if suspect {
		next, report = shape.Keep(c, next, []byte(stored))
	}
	return string(next), report
}

func TestKeep(t *testing.T) {
	const lines = `{"ID":0,"Lines":[{"N":1,"x":1},{"N":2,"x":2}]}`
	for _, tt := range []struct {
		name, stored string
		change       func(*order)
		want, lost   string
	}{
		{"any text", ` { "b" : [1, {"c":"}\""}], "ID":1, "a\u0062":9007199254740993 } `, func(o *order) { o.ID++ }, `{"ID":2,"a\u0062":9007199254740993,"b":[1,{"c":"}\""}]}`, ""},
		{"zero values", `{"ID":1,"a":0,"b":null}`, func(*order) {}, `{"ID":1,"a":0,"b":null}`, ""},
		{"cleared", `{"NOTE":"n","Owner":{"N":1,"x":1},"Lines":[],"x":1}`, func(o *order) { *o = order{} }, `{"ID":0,"x":1}`, ""},
		{"nested", `{"owner":{"N":1,"x":1}}`, func(o *order) { o.Owner.N++ }, `{"ID":0,"Owner":{"N":2,"x":1}}`, ""},
		{"omitted struct", `{"Wallet":{"N":5,"x":1}}`, func(o *order) { o.Wallet.N = 0 }, `{"ID":0,"Wallet":{"x":1}}`, ""},
		{"struct that looked empty", `{"Wallet":{"x":1}}`, func(o *order) { o.Wallet.N = 1 }, `{"ID":0,"Wallet":{"N":1,"x":1}}`, ""},
		{
			"map", `{"Prices":{"a":{"N":1,"x":1},"b":{"x":2}}}`, func(o *order) { o.Prices = map[string]item{"a": {2}, "B": {}} },
			`{"ID":0,"Prices":{"B":{"N":0},"a":{"N":2,"x":1}}}`, "",
		},
		{"any", `{"Free":{"a":1,"b":2},"x":1}`, func(o *order) { delete(o.Free.(map[string]any), "a") }, `{"ID":0,"Free":{"b":2},"x":1}`, ""},
		{"appended", lines, func(o *order) { o.Lines = append(o.Lines, item{1}) }, `{"ID":0,"Lines":[{"N":1,"x":1},{"N":2,"x":2},{"N":1}]}`, ""},
		{"reordered", lines, func(o *order) { o.Lines = []item{{3}, {2}, {1}} }, `{"ID":0,"Lines":[{"N":3},{"N":2,"x":2},{"N":1,"x":1}]}`, ""},
		{"removed", lines, func(o *order) { o.Lines = o.Lines[1:] }, `{"ID":0,"Lines":[{"N":2,"x":2}]}`, ""},
		{"changed item", lines, func(o *order) { o.Lines[0].N = 3 }, `{"ID":0,"Lines":[{"N":3},{"N":2,"x":2}]}`, "Lines[].x"},
		{"one of equals", `{"Lines":[{"N":1,"x":1},{"N":1,"x":2}]}`, func(o *order) { o.Lines = o.Lines[1:] }, `{"ID":0,"Lines":[{"N":1}]}`, "Lines[].x"},
	} {
		got, report := change(t, nil, tt.stored, tt.change)
		if got != tt.want || strings.Join(report.Lost, " ") != tt.lost {
			t.Errorf("%s: got %s, lost %q; want %s, lost %q", tt.name, got, report.Lost, tt.want, tt.lost)
		}
	}
}

// renamed also reads the former name of its field.
type renamed struct{ New int }

func (r *renamed) UnmarshalJSON(data []byte) error {
	var both struct{ Old, New int }
	err := json.Unmarshal(data, &both)
	r.New = max(both.Old, both.New)
	return err
}

type ownCodec struct{}

func (ownCodec) Marshal(v any) ([]byte, error)      { return json.Marshal(v) }
func (ownCodec) Unmarshal(data []byte, v any) error { return json.Unmarshal(data, v) }

func TestKeepWithTheProgramsOwnDecoding(t *testing.T) {
	if got, _ := change(t, nil, `{"Old":5,"x":1}`, func(r *renamed) { r.New-- }); got != `{"New":4,"x":1}` {
		t.Errorf("an unmarshaler: %s", got)
	}
	if got, _ := change(t, ownCodec{}, `{"NOTE":"n","x":1}`, func(o *order) { o.Note = "" }); got != `{"ID":0,"x":1}` {
		t.Errorf("a codec: %s", got)
	}
}

// A decoder is used again, so what one value leaves in it must not reach the next.
func TestUnmarshalAgreesWithJSON(t *testing.T) {
	texts := []string{`{"ID":1}`, `{"ID":1}{"ID":2}`, `null`, ``, ` {"ID":3} `, `{"ID":`, `{"ID":4}`, `{"ID":"x"}`, `7`, `{"ID":5}]`, `{"ID":6}`}
	for _, text := range texts {
		var got, want base
		suspect, err := ShapeOf[base]().Unmarshal(nil, []byte(text), &got)
		wantErr := json.Unmarshal([]byte(text), &want)
		if suspect || got != want || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("%s: %v, %v, suspect: %v; want %v, %v", text, got, err, suspect, want, wantErr)
		}
	}
}

func FuzzKeep(f *testing.F) {
	f.Add(`{"ID":1,"x":[{}],"Wallet":{"y":1},"Lines":[{"N":1,"z":2}],"Prices":{"a":{"b":1}}}`, `{"Lines":[{"N":1}],"Prices":{"a":{}}}`)
	f.Fuzz(func(t *testing.T, stored, next string) {
		shape := ShapeOf[order]()
		want := shape.known(nil, []byte(next))
		if want == nil {
			return
		}
		got, _ := shape.Keep(nil, want, []byte(stored))
		if read := shape.known(nil, got); string(read) != string(shape.known(nil, want)) {
			t.Errorf("%s over %s is stored as %s, and read as %s", want, stored, got, read)
		}
	})
}
