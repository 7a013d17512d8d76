package header

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Release 9 must still find the name, the answer's head and the queue of a task whose options it cannot read.
func TestOptionsComeAfterTheMarksOfRelease9(t *testing.T) {
	for _, marks := range []Marks{0, Task, Queue, Task | Queue} {
		h := Header{Marks: marks | Options, Envelope: Envelope{Name: []byte("n"), Head: []byte("h")}, Queue: []byte("q"), Options: []byte("o")}
		body := h.Call("job", []byte("args"))
		older, rest := Parse(body, Task|Queue|JSON)
		if unknown, _, _ := wire.CutBytes(rest); older.Marks != marks || string(unknown) != "\x00options" {
			t.Errorf("release 9 reads the marks %b of %b, and then the method %q", older.Marks, marks, unknown)
		}
		if name, args, _ := Method(body); string(name) != "job" || string(args) != "args" || string(OptionsOf(body)) != "o" {
			t.Errorf("with the marks %b, the task is %q(%q) with the options %q", marks, name, args, OptionsOf(body))
		}
		h.Marks = marks
		if got := OptionsOf(h.Call("job", nil)); got != nil {
			t.Errorf("with the marks %b, a task without options has %q", marks, got)
		}
	}
}
