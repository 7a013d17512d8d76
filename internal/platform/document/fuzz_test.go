package document

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

// The cursor ends on any text. In valid JSON it finds the tokens and the depth that encoding/json does.
func FuzzCursor(f *testing.F) {
	for _, seed := range []string{`{"a":[1,{"b\\":"[\"{"}],"":null}`, ` [ [ ] , -1e5 ] `, `[["`, `]]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got := Depth(text)
		if !json.Valid(text) {
			return
		}
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		c := cursor{b: text}
		var depth, want int
		for token, err := d.Token(); err == nil; token, err = d.Token() {
			own := c.token()
			if int64(c.at) != d.InputOffset() {
				t.Fatalf("%q: got the token %q, want %v", text, own, token)
			}
			switch token {
			case json.Delim('['), json.Delim('{'):
				depth++
			case json.Delim(']'), json.Delim('}'):
				depth--
			}
			want = max(want, depth)
		}
		if err := CheckDepth(text, 2); got != want || (err != nil) != (want > 2) {
			t.Errorf("%q: depth %d and %v, want %d", text, got, err, want)
		}
	})
}

// A value is blamed if and only if the text does not decode.
func FuzzBlame(f *testing.F) {
	for _, seed := range []string{`{"at":"x"}`, `{"by_addr":{"::1":true},"sum":1,"list":[null,{}],"quoted":"1"}`, `{"pair":{"a":[]}}`} {
		f.Add([]byte(seed))
	}
	shape := ShapeOf(reflect.TypeFor[mixed]())
	f.Fuzz(func(t *testing.T, text []byte) {
		if !json.Valid(text) {
			return
		}
		err := json.Unmarshal(text, new(mixed))
		if found := shape.blame(text); (found == nil) != (err == nil) {
			t.Errorf("%q gives %v, and %+v is blamed", text, err, found)
		}
	})
}

// Each earlier form of a value reads as that value.
func FuzzEarlier(f *testing.F) {
	f.Add([]byte(`{"pay":{"cents":1},"pays":{"a":{}},"list":[null,{}],"any":{"cents":0},"raw":[{}],"k":1}`))
	shape := ShapeOf(reflect.TypeFor[mixed]())
	rewrite := func(text []byte) []byte {
		var v mixed
		if json.Unmarshal(text, &v) != nil {
			return nil
		}
		written, _ := json.Marshal(&v)
		return written
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		want := rewrite(text)
		if want == nil {
			return
		}
		tried := 0
		for earlier := range shape.Earlier(want) {
			if got := rewrite(earlier); !bytes.Equal(got, want) {
				t.Fatalf("%s was %s, which reads as %s", want, earlier, got)
			}
			tried++
			if tried == 20 {
				break
			}
		}
	})
}
