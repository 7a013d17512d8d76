package header

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

const (
	all = ^Marks(0)
	bid = "\x03bid{}"
)

// released has bodies as earlier releases write them.
var released = map[string]Header{
	bid: {},
	"\t\x00end-user\x03ann\x02\x00i\x02k1\x02\x00j\x03bid{}": {Marks: EndUser | Once | JSON, User: []byte("ann"), Once: []byte("k1")},
	"\x02\x00q\x01\x02\x03\x04\x01b\x03key\x04head\x02\x00i\x02k1\x03bid{}": {
		Marks: Question | Once, Once: []byte("k1"),
		Asker: Asker{Service: 0x01020304, Bucket: []byte("b"), Key: []byte("key"), Head: []byte("head")},
	},
	"\b\x00task-id\x02id\x0e\x00task-envelope\x01\x01n\x04head\x03bid{}": {
		Marks: TaskID | Task, TaskID: []byte("id"),
		Envelope: Envelope{Canceled: true, Name: []byte("n"), Head: []byte("head")},
	},
	"\x0e\x00task-envelope\x00\x00\x00\x03bid{}":          {Marks: Task, Envelope: Envelope{Name: []byte{}, Head: []byte{}}},
	"\x02\x00w\x04from\x00\x00\x01\x02\x02\x00j\x03bid{}": {Marks: Paged | JSON, Window: Window{From: []byte("from"), Items: 258}},
	"\x02\x00p\x03bid{}":                                  {Marks: ByRange},
	"\x02\x00r\x03bid{}":                                  {Marks: ByRecord},
}

func TestBodiesOfReleases(t *testing.T) {
	for text, want := range released {
		body := []byte(text)
		if h, rest := Parse(body, all); !reflect.DeepEqual(h, want) || string(rest) != bid {
			t.Errorf("%q is read as %+v and %q", body, h, rest)
		}
		if got := want.Call("bid", []byte("{}")); !bytes.Equal(got, body) {
			t.Errorf("%q is written as %q", body, got)
		}
		if n := testing.AllocsPerRun(10, func() { Parse(body, all) }); n != 0 {
			t.Errorf("parsing %q takes %v allocations", body, n)
		}
	}
}

func TestMarkThatIsNotValidStaysInTheBody(t *testing.T) {
	const user, once = "\x09\x00end-user\x03ann", "\x02\x00i\x01k"
	for name, c := range map[string]struct {
		accepted    Marks
		taken, left string
	}{
		"not accepted":        {Once, "", user + once + bid},
		"out of order":        {all, once, user + bid},
		"twice":               {all, user, user + bid},
		"two forms":           {all, "\x02\x00p", "\x02\x00r" + bid},
		"user without a name": {all, "", "\x09\x00end-user\x00" + bid},
		"asker without a key": {all, "", "\x02\x00q1234\x01b\x00\x01h" + bid},
		"empty key":           {all, user, "\x02\x00i\x00" + bid},
		"long key":            {all, "", "\x02\x00i\x80\x02" + strings.Repeat("k", 256) + bid},
		"truncated key":       {all, "", "\x02\x00i\x05ab"},
	} {
		want, _ := Parse([]byte(c.taken), all)
		if h, rest := Parse([]byte(c.taken+c.left), c.accepted); !reflect.DeepEqual(h, want) || string(rest) != c.left {
			t.Errorf("%s: %+v and %q", name, h, rest)
		}
	}
}

func TestLengthsOfKeysAndNames(t *testing.T) {
	for _, n := range []int{0, 1, 255, 256} {
		text := strings.Repeat("x", n)
		body, err := WithOnce(text, []byte(bid))
		if h, _ := Parse(body, all); (err == nil) != (n <= 255) || err == nil && string(h.Once) != text {
			t.Errorf("a key of %d bytes: %q, %v", n, body, err)
		}
		body, err = WithUser(text, []byte(bid))
		if h, _ := Parse(body, all); (err == nil) != (n >= 1 && n <= 255) || err == nil && string(h.User) != text {
			t.Errorf("a name of %d bytes: %q, %v", n, body, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for body := range released {
		for end := range len(body) + 1 {
			f.Add([]byte(body[:end]), uint16(all))
		}
		for i := range markers {
			f.Add([]byte(body), uint16(all&^(1<<i)))
			f.Add([]byte(markers[i]+body), uint16(all))
		}
	}
	f.Fuzz(func(t *testing.T, body []byte, marks uint16) {
		accepted := Marks(marks)
		if task, _ := Parse(body, Task); !reflect.DeepEqual(EnvelopeOf(body), task.Envelope) {
			t.Fatalf("EnvelopeOf finds %+v, and Parse %+v", EnvelopeOf(body), task.Envelope)
		}
		h, rest := Parse(body, accepted)
		if h.Has(^accepted) || !bytes.HasSuffix(body, rest) {
			t.Fatalf("with the marks %b, %q is read as %+v and %q", accepted, body, h, rest)
		}
		if len(h.User) > 0 && !NamesUser(body) {
			t.Fatalf("%q names a user whom a node's entrances do not see", body)
		}
		if again, left := Parse(h.Wrap(rest), accepted); !reflect.DeepEqual(again, h) || !bytes.Equal(left, rest) {
			t.Fatalf("%+v and %q come back as %+v and %q", h, rest, again, left)
		}
	})
}
