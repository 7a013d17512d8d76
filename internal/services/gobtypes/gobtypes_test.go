package gobtypes

import (
	"bytes"
	"encoding/gob"
	"strings"
	"testing"
	"time"
)

type (
	older struct {
		At    time.Time
		Lines []struct{ N int }
		Rooms map[string][2]struct{ Name string }
		Next  *older
	}
	newer struct {
		Name  string
		At    time.Time
		Lines []struct{ N, Color int }
		Rooms map[string][2]struct{ Name, View string }
		Next  *newer
	}
)

func encode(t testing.TB, v any) []byte {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(v); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestDropped(t *testing.T) {
	before, after := encode(t, newer{}), encode(t, older{})
	if got := strings.Join(Dropped(before, after), " "); got != "Name Lines[].Color Rooms[][].View" {
		t.Errorf("a rollback drops %q", got)
	}
	if got := Dropped(after, before); got != nil {
		t.Errorf("an upgrade drops %q", got)
	}
	if !Is(before) || Is(before[:20]) || Is([]byte(`{"a":1}`)) || Is(nil) {
		t.Error("Is is wrong")
	}
}

func FuzzDropped(f *testing.F) {
	f.Add(encode(f, newer{}))
	f.Fuzz(func(t *testing.T, data []byte) {
		Is(data)
		if got := Dropped(data, data); got != nil {
			t.Errorf("a gob lacks its own fields %q", got)
		}
	})
}
