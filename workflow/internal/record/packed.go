package record

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// The entries of the packed layout. Each begins with packedMark. A number is a varint. A text or a list is its length as
// a number, and then its bytes or items.
//
//	summary: texts: workflow, caller, value, problem as JSON | numbers: ended, private
//	origin:  texts: workflow, args, latest, caller, seed, parent | numbers: afresh, bulk
//	run:     texts: the header's other fields as JSON, id, workflow, state, seed |
//	         numbers: started, ended, latest, logged, gathering (open, pause, postponed), extras |
//	         list of numbers: waiting | list of texts: the steps | the origin without its mark, unless it lies apart
//
// Most runs have none of the other fields, and that text is then empty. A later release adds its fields there.

// packedMark is how package typed marks version 2 of a value.
const packedMark = "v2:"

func isPacked(b []byte) bool { return bytes.HasPrefix(b, []byte(packedMark)) }

var errDamagedRun = ringcore.Errorf(ringcore.CodeCorrupt, "a record of the run is missing or does not parse: restore its key from a backup, or purge it")

// packedOverhead is enough for the numbers and short texts of most entries.
const packedOverhead = 160

func newPacked(size int) []byte { return append(make([]byte, 0, packedOverhead+size), packedMark...) }

func packSummary(run *Summary) (b []byte, err error) {
	var problem []byte
	if run.Problem != nil {
		problem, err = typed.Encode(nil, nil, run.Problem, nil)
	}
	b = newPacked(len(run.Value) + len(problem))
	b = appendTexts(b, run.Workflow, run.Caller)
	b = appendTexts(b, run.Value, problem)
	return appendNumbers(b, bit(run.Ended), bit(run.Private)), err
}

func unpackSummary(b []byte, run *Summary) (err error) {
	f := fieldsOf(b)
	run.Workflow = string(f.text())
	run.Caller = string(f.text())
	run.Value = f.text()
	if problem := f.text(); problem != nil {
		run.Problem, _, err = typed.Decode[*typed.Problem](nil, problem)
	}
	run.Ended = f.number() != 0
	run.Private = f.number() != 0
	return cmp.Or(f.end(), err)
}

// size counts the parts of o that may be long.
func (o *Origin) size() int { return len(o.Args) + len(o.Latest) + len(o.Caller) }

func packOrigin(o *Origin) []byte { return appendOrigin(newPacked(o.size()), o) }

func unpackOrigin(b []byte, o *Origin) error {
	f := fieldsOf(b)
	*o = f.origin()
	return f.end()
}

func appendOrigin(b []byte, o *Origin) []byte {
	b = appendTexts(b, o.Workflow)
	b = appendTexts(b, o.Args, o.Latest)
	b = appendTexts(b, o.Caller, o.Seed, o.Parent)
	return appendNumbers(b, o.Afresh, bit(o.Bulk))
}

func (f *fields) origin() Origin {
	return Origin{
		Workflow: string(f.text()), Args: f.text(), Latest: f.text(),
		Caller: string(f.text()), Seed: string(f.text()), Parent: string(f.text()),
		Afresh: f.number(), Bulk: f.number() != 0,
	}
}

func packRun(h *Header, st *stored) ([]byte, error) {
	others, err := otherFields(*h, st.unknown)
	b := newPacked(len(others) + st.journalSize() + min(st.origin.size(), maxPackedOrigin))
	b = appendTexts(b, others)
	b = appendTexts(b, h.ID, h.Workflow, string(h.State), h.Course.Seed)
	b = appendNumbers(b, h.Started, h.Ended, h.Latest, int64(h.Course.Logged))
	extras := st.extras
	if h.StopOnCancel {
		extras |= stopsOnCancel
	}
	b = appendNumbers(b, int64(h.Gathering.Open), int64(h.Gathering.Pause), bit(h.Gathering.Postponed), int64(extras))
	b = appendNumbers(b, len(h.Waiting))
	b = appendNumbers(b, h.Waiting...)
	b = appendNumbers(b, len(st.journal))
	b = appendTexts(b, st.journal...)
	if st.extras&originApart == 0 {
		b = appendOrigin(b, &st.origin)
	}
	return b, err
}

// otherFields returns the JSON of the fields that have no place of their own; nil if all are zero. unknown is as in stored.
func otherFields(h Header, unknown []byte) ([]byte, error) {
	h.ID = ""
	h.Workflow = ""
	h.State = ""
	h.Started = 0
	h.Ended = 0
	h.Latest = 0
	h.Course.Of = ""
	h.Course.Seed = ""
	h.Course.Format = 0
	h.Course.Logged = 0
	h.Gathering = Gathering{}
	h.Waiting = nil
	h.StopOnCancel = false
	if unknown == nil && reflect.ValueOf(&h).Elem().IsZero() {
		return nil, nil
	}
	return typed.Encode(nil, nil, h, unknown)
}

// unpackRun leaves parts of b in st.
func unpackRun(b []byte, h *Header, st *stored) (err error) {
	f := fieldsOf(b)
	if others := f.text(); others != nil {
		var unread []string
		*h, unread, err = typed.Decode[Header](nil, others)
		if len(unread) > 0 {
			st.unknown = others
		}
	}
	h.ID = string(f.text())
	h.Workflow = string(f.text())
	h.State = State(f.text())
	h.Course.Of = h.ID
	h.Course.Format = Format2
	h.Course.Seed = string(f.text())
	h.Started = f.number()
	h.Ended = f.number()
	h.Latest = f.number()
	h.Course.Logged = int(f.number())
	h.Gathering = Gathering{Open: int(f.number()), Pause: time.Duration(f.number()), Postponed: f.number() != 0}
	st.packed = true
	st.extras = Extras(f.number())
	if st.extras&stopsOnCancel != 0 {
		h.StopOnCancel = true
		st.extras &^= stopsOnCancel
	}
	for range f.length() {
		h.Waiting = append(h.Waiting, int(f.number()))
	}
	steps := f.length()
	st.journal = make([][]byte, steps, steps+1)
	for i := range st.journal {
		st.journal[i] = f.text()
	}
	if st.extras&originApart == 0 {
		st.origin = f.origin()
		st.originKnown = true
	}
	return cmp.Or(f.end(), err)
}

func bit(set bool) int64 {
	if set {
		return 1
	}
	return 0
}

func appendNumbers[N int | int64](b []byte, numbers ...N) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, int64(n))
	}
	return b
}

func appendTexts[T ~string | ~[]byte](b []byte, texts ...T) []byte {
	for _, text := range texts {
		b = appendNumbers(b, len(text))
		b = append(b, text...)
	}
	return b
}

// fields reads a packed entry. end reports any failure.
type fields struct {
	rest    []byte
	damaged bool
}

func fieldsOf(b []byte) fields {
	rest, marked := bytes.CutPrefix(b, []byte(packedMark))
	return fields{rest: rest, damaged: !marked}
}

func (f *fields) number() int64 {
	n, size := binary.Varint(f.rest)
	if size <= 0 {
		f.damaged = true
		return 0
	}
	f.rest = f.rest[size:]
	return n
}

// length reads that of a text or a list.
func (f *fields) length() int {
	n := f.number()
	if n < 0 || n > int64(len(f.rest)) {
		f.damaged = true
		return 0
	}
	return int(n)
}

// text returns nil for an empty one.
func (f *fields) text() []byte {
	n := f.length()
	if n == 0 {
		return nil
	}
	text := f.rest[:n:n]
	f.rest = f.rest[n:]
	return text
}

func (f *fields) end() error {
	if f.damaged || len(f.rest) > 0 {
		return errDamagedRun
	}
	return nil
}
