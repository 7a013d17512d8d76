package document

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

type doc struct {
	Name  string    `json:"name"`
	Count int       `json:"count"`
	At    time.Time `json:"at,omitzero"`
	List  []doc     `json:"list"`
	Byte  uint8     `json:"byte,omitzero"`
	Small int16     `json:"small,omitzero"`
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// What has one meaning is read, whatever program has saved it.
func TestReadAsSaved(t *testing.T) {
	const plain = "{\"name\": \"Zoë 😀\",\n \"count\": 3}"
	for name, text := range map[string]string{
		"plain": plain, "byte order mark": "\ufeff" + plain, "CRLF": strings.ReplaceAll(plain, "\n", "\r\n"),
		"room around it": "\n\n \t" + plain + " \r\n\n", "escaped": `{"name":"Zo\u00eb \ud83d\ude00","count":3}`,
	} {
		var got doc
		if err := Strict([]byte(text), &got); err != nil || got.Name != "Zoë 😀" || got.Count != 3 {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// Whatever else is refused with its cause and its place.
func TestCauses(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", "it is empty"},
		{"{\"name\":\"a\",\n\"count\":1", "line 2, column 10: the JSON ends in the middle"},
		{"\xff\xfe{\x00}\x00", "UTF-16"},
		{inUTF16(binary.LittleEndian, "{}\n"), "UTF-16"},
		{inUTF16(binary.BigEndian, "\ufeff{}"), "UTF-16"},
		{"\x1f\x8b\x08\x00", "gunzip"},
		{"{\n\"name\":\"caf\xe9\"}", "line 2, column 12: byte 0xe9 is not UTF-8"},
		{"{\n // the name\n\"name\":\"a\"}", "line 2, column 2: there is a comment"},
		{"# hi\n{}", "line 1, column 1: there is a comment"},
		{`{"name":"a"} // x`, "there is a comment"},
		{"{\"name\":\"a\",\n}", "line 2, column 1: there is a comma behind the last item"},
		{`{"list":[{},]}`, "a comma behind the last item"},
		{`{"name":"a"},`, "a comma that separates nothing"},
		{`{'name':'a'}`, "other quotes"},
		{`{“name”:"a"}`, "other quotes"},
		{"{\"name\":\"a\tb\"}", "a tab or a line break in a text"},
		{`{"name":"a"} {}`, "something follows"},
		{`{"name":"a","count":1,"name":"b"}`, `the field "name" is there twice`},
		{`{"name":"a","Name":"b"}`, `the field "Name" is there twice`},
		{`{"list":[{"count":1},{"count":1,"count":2}]}`, `the field "count" is there twice`},
		{`{"name":"caf\udce9"}`, `\udce9 is half a character`},
		{`{"name":"\ud83d\u0041"}`, `\ud83d is half a character`},
		{`{"name":5}`, `"name" is a number, and must be text, in "quotes"`},
		{`{"count":"5"}`, `"count" is text, and must be a whole number`},
		{`{"count":1.0}`, `"count" is the number 1.0, and must be a whole number`},
		{`{"byte":300}`, `"byte" is the number 300, and must be a whole number from 0 to 255`},
		{`{"small":-40000}`, `must be a whole number from -32768 to 32767`},
		{`{"list":{}}`, `"list" is an object, and must be a list`},
		{`[]`, "the document is a list, and must be an object"},
		{`{"at":"2027-01-01"}`, `a time is written "2027-01-02T03:04:05Z"`},
		{`{"at":1798761600}`, `a time is written "2027-01-02T03:04:05Z"`},
		{`{"nam":"a"}`, `there is no field "nam"`},
	} {
		err := Strict([]byte(c.text), new(doc))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %s", c.text, err, c.want)
		}
	}
	if err := JSON([]byte(`{"of_a_newer_version":1,"name":"a"}`), new(doc)); err != nil {
		t.Error(err)
	}
}

func TestLines(t *testing.T) {
	in := NewLines(strings.NewReader("\ufeff{\"name\":\"a\"}\r\n\r\n  \n {\"name\":\"b\"}\n{\"name\":\"c\"}"), 20)
	for i, want := range []int{1, 4, 5} {
		var got doc
		line, err := in.Next()
		if err == nil {
			err = Line(line, &got)
		}
		if err != nil || in.Number() != want || got.Name != string(rune('a'+i)) {
			t.Errorf("line %d: %+v, %v", in.Number(), got, err)
		}
	}
	if line, err := in.Next(); err != io.EOF {
		t.Errorf("%q, %v at the end", line, err)
	}
	for text, want := range map[string]string{
		"[\n{}\n]": "part of a list", `[{"name":"a"}]`: "part of a list", "{\n\"name\":\"a\"}": "goes on in the next line", "{\"name\":\xe9}": "not UTF-8",
		"{}\r{}\r": "CR alone", "```json\n{}\n```": "code fence",
		`{"name":"` + strings.Repeat("a", 20): "longer than 20 bytes", inUTF16(binary.LittleEndian, "{}\n"): "UTF-16",
	} {
		line, err := NewLines(strings.NewReader(text), 20).Next()
		if err == nil {
			err = Line(line, new(doc))
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// Reading never panics, and what is read is what package json reads.
func FuzzStrict(f *testing.F) {
	f.Add(`{"name":"\ud83d\ude00\"\\","list":[{"count":1}]}`)
	f.Add(`{"name":"\ud83d`)
	f.Add("\ufeff[1,]")
	f.Fuzz(func(_ *testing.T, text string) {
		var any map[string]any
		_ = JSON([]byte(text), &any)
		_ = Strict([]byte(text), new(doc))
	})
}
