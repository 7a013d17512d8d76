package values

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// mistake is a value that a field of some type refuses.
type mistake struct {
	field      any
	option     string
	text, want string
}

var mistakes = []mistake{
	{0, "", `"5"`, "is text, and must be a whole number"},
	{uint8(0), "", `300`, "is the number 300, and must be a whole number from 0 to 255"},
	{0.0, "", `true`, "is true or false, and must be a number"},
	{"", "", `[1]`, `is a list, and must be text, in "quotes"`},
	{[]int{}, "", `{"a":1}`, "is an object, and must be a list"},
	{time.Time{}, "", `5`, `is not valid: a time is written "2027-01-02T03:04:05Z"`},
	{new(time.Time), "", `"today"`, `is not valid: a time is written "2027-01-02T03:04:05Z"`},
	{netip.Addr{}, "", `5`, `is a number, and must be text, in "quotes"`},
	{[]byte{}, "", `"?"`, "is not valid: illegal base64 data at input byte 0"},
	{json.Number(""), "", `"x"`, "is not valid: it must be a number"},
	{json.Number(""), "", `true`, "is not valid: it must be a number"},
	{false, ",string", `true`, `is not valid: it must be "quoted" text that holds true or false`},
	{map[int]int{}, "", `{"x":1}`, `is not valid: the key "x" is no int`},
}

func withField(t reflect.Type, tag string) reflect.Type {
	return reflect.StructOf([]reflect.StructField{{Name: "F", Type: t, Tag: reflect.StructTag(fmt.Sprintf("json:%q", tag))}})
}

// The error names the line, the fields and the cause, in the same words with each version of Go.
func TestMistakeIsExplainedAtAnyPlace(t *testing.T) {
	g := newGenerator(t)
	for range 500 {
		m := pick(g, mistakes...)
		typ := withField(reflect.TypeOf(m.field), "leaf"+m.option)
		text := "{\"leaf\":\n" + m.text + "\n}"
		path := "leaf"
		for range g.IntN(4) {
			switch g.IntN(4) {
			case 0:
				typ = reflect.PointerTo(typ)
			case 1:
				typ = reflect.SliceOf(typ)
				text = "[null," + text + "]"
			case 2:
				typ = reflect.MapOf(reflect.TypeFor[string](), typ)
				text = `{"a/b":` + text + "}"
			default:
				typ = withField(typ, "in")
				text = `{"IN":` + text + "}"
				path = "in." + path
			}
		}
		got := fmt.Sprint(document.JSON([]byte(text), reflect.New(typ).Interface()))
		if want := fmt.Sprintf(": %q %s", path, m.want); !strings.HasPrefix(got, "line 2, ") || !strings.HasSuffix(got, want) {
			t.Fatalf("%q as a %v\ngot  %s\nwant line 2%s", text, typ, got, want)
		}
	}
}

func TestStrayCharacterIsFoundAtAnyPlace(t *testing.T) {
	g := newGenerator(t)
	for range 500 {
		text, err := json.MarshalIndent(g.value(g.newStruct(2).Type()).Interface(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(string(text), "\n")
		i := g.IntN(len(lines))
		lines[i] = pick(g, "#", "“", "'", "x", "😀", "\x01") + lines[i]
		_, err = document.Valid([]byte(strings.Join(lines, "\n") + "\n"))
		if want := fmt.Sprintf("line %d, column 1: ", i+1); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Fatalf("%q: %v, want %s", lines, err, want)
		}
	}
}

// Whatever encoding/json refuses is refused with a place, and nothing else is.
func TestTextOfAnotherTypeIsRefusedAsByEncodingJSON(t *testing.T) {
	g := newGenerator(t)
	g.odd = []reflect.Type{reflect.TypeFor[any](), reflect.TypeFor[error](), reflect.TypeFor[label]()}
	refused := 0
	for range 1500 {
		typ := g.newStruct(2).Type()
		text, _ := jsoncodec.Marshal(g.value(g.newStruct(2).Type()).Interface())
		want := json.Unmarshal(text, reflect.New(typ).Interface())
		got := document.JSON(append(text, '\n'), reflect.New(typ).Interface())
		switch {
		case want != nil && strings.HasPrefix(fmt.Sprint(got), "line 1, "):
			refused++
		case want == nil && (got == nil || strings.HasSuffix(got.Error(), "is there twice")):
		default:
			t.Fatalf("%s as a %v: %v; encoding/json says %v", text, typ, got, want)
		}
	}
	if refused < 200 {
		t.Errorf("only %d texts were refused", refused)
	}
}
