package jsoncodec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"
)

// A tree is written as the text that it was parsed from, and has that text's outline.
func FuzzTree(f *testing.F) {
	f.Add([]byte(` {"a\"" : [1e5, {}, "\\", [ ]], "a\"":null} `))
	f.Fuzz(func(t *testing.T, text []byte) {
		var want bytes.Buffer
		if json.Compact(&want, text) != nil {
			if parse(text) != nil || !sameOutline(text, text) {
				t.Errorf("%q is parsed, or differs from itself", text)
			}
			return
		}
		if got := parse(text).appendTo(nil); !bytes.Equal(got, want.Bytes()) || !sameOutline(got, text) {
			t.Errorf("%q is written as %q", text, got)
		}
	})
}

// Marshal writes the bytes that encoding/json does, unescaping keeps their meaning, and Verify finds text that is not UTF-8.
func FuzzEscapes(f *testing.F) {
	f.Add("<a>&\u2028\ufffd"+`\u003c\ufffd`, "", []byte("[\"<\u2029\"]"))
	f.Add("", "<\xff", []byte("1"))
	type texts struct {
		Plain  string `json:"<"`
		Quoted string `json:",string,omitempty"`
		Raw    json.RawMessage
	}
	f.Fuzz(func(t *testing.T, plain, quoted string, raw []byte) {
		if !json.Valid(raw) {
			raw = nil
		}
		v := texts{plain, quoted, raw}
		want, _ := json.Marshal(v)
		got, err := Marshal(v)
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got %s and %v, want %s", got, err, want)
		}
		var escaped, unescaped any
		if json.Unmarshal(want, &escaped) != nil {
			return // raw is too deep, or has too large a number
		}
		if err := json.Unmarshal(unescapeHTML(got), &unescaped); err != nil || !reflect.DeepEqual(escaped, unescaped) {
			t.Errorf("%s unescaped reads as %v, %v", want, unescaped, err)
		}
		valid := utf8.ValidString(plain) && utf8.ValidString(quoted)
		if loss := ShapeOf[texts]().Verify(nil, v, want); valid != (loss.Harm == Intact) {
			t.Errorf("%q: the loss is %+v", v, loss)
		}
	})
}

// Only a value with unread fields leaves any behind, and none if it is stored as it was.
func FuzzMoves(f *testing.F) {
	f.Add([]byte(`{"Prices":{"a":{"N":1,"x":1}},"Free":[9007199254740993]}`), []byte(`{"Lines":[{"N":1}],"Owner":{}}`))
	shape := ShapeOf[order]()
	leftBehind := func(before, after []byte) []string {
		change := Change{Shape: shape, Before: before, After: after}
		return (&Moves{Written: []Change{change}}).LeftBehind(change)
	}
	f.Fuzz(func(t *testing.T, before, after []byte) {
		unread := shape.Unread(nil, before)
		if fields := leftBehind(before, after); len(fields) > 0 && len(unread) == 0 {
			t.Errorf("all of %s is read, and %s leaves %q behind", before, after, fields)
		}
		if fields := leftBehind(before, before); len(fields) > 0 {
			t.Errorf("%s is unchanged, and leaves %q behind", before, fields)
		}
	})
}
