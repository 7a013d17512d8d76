package typed

import (
	"bytes"
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// storing reads and writes the stored values of one type, and keeps the fields that the type lacks.
//
// Decoding notices such fields. Only after it has, anywhere in the process, does a Put read the value that it
// replaces and copy them from there. So a call needs no copy of all that it has read.
type storing struct {
	shape *jsoncodec.Shape
	codec jsoncodec.Codec // nil for JSON
}

func storingOf[T any](c Codec) storing {
	s := storing{shape: jsoncodec.ShapeOf[T]()}
	if c == nil {
		c = s.shape.OwnCodec(storedAs)
	}
	if _, plain := or(c).(JSON); !plain {
		s.codec = c
	}
	return s
}

func (s storing) marshal(v any) ([]byte, error) { return or(s.codec).Marshal(v) }

// location is where a value is stored: in a record, or in an entry of one of the key's maps.
type location struct {
	inMap   bool
	mapName string
	key     string
}

// load returns the value at l as the command has left it so far.
func (l location) load(tx *ringcore.Tx) ([]byte, bool) {
	if l.inMap {
		return tx.Map(l.mapName).Get([]byte(l.key))
	}
	memo := tx.Memo()
	read := memo.Read
	r, ok := tx.Held([]byte(l.key))
	memo.Read = read // the program has not seen it
	return r.Value, ok && !r.Deleted()
}

// warn raises a warning about the value at l.
func (l location) warn(tx *ringcore.Tx, kind, field, text string) {
	w := ringcore.Warning{Kind: kind, Subject: field, Text: text}
	if l.inMap {
		w.Subject = l.mapName + " " + field
		w.Text = fmt.Sprintf("entry %.100q of the map %q: %s", l.key, l.mapName, text)
	} else {
		w.Record = []byte(l.key)
	}
	tx.Warn(w)
}

// remembered is how many values a call remembers of those that it has read, and of those that it has added.
const remembered = 16

// trail is what a call remembers of the values that may have unknown fields.
type trail struct {
	read     []sample // the first ones and the last
	overflow bool     // there were more
	added    []sample // the values stored since that replace nothing which the call has read
}

// sample is an encoded value.
type sample struct {
	storing
	at    location
	value []byte
}

// noteRead remembers a value that may have unknown fields.
func (s storing) noteRead(tx *ringcore.Tx, at location, value []byte) {
	t := trailOf(tx)
	if t == nil {
		t = new(trail)
		memoOf(tx).trail = t
	}
	if len(t.read) < remembered {
		t.read = append(t.read, sample{s, at, bytes.Clone(value)})
		return
	}
	t.overflow = true
	last := &t.read[remembered-1]
	*last = sample{s, at, append(last.value[:0], value...)}
}

// mayHaveRead reports whether what the vnode stores at a location may stem from a value there with unknown fields.
func mayHaveRead(tx *ringcore.Tx, at location) bool {
	memo := tx.Memo()
	if memo.Stateful || memo.Read && !at.inMap { // Records.Parse cannot tell which record it is given
		return true
	}
	t := trailOf(tx)
	if t == nil {
		return false
	}
	for i := range t.read {
		if t.read[i].at == at {
			return true
		}
	}
	return t.overflow
}

const upgradeAdvice = ". Unless the field is obsolete, run a release that has it on all nodes"

// keep returns the encoded value next with the unknown fields of the value that it replaces.
func (s storing) keep(tx *ringcore.Tx, at location, next []byte) []byte {
	var stored []byte
	replaces := mayHaveRead(tx, at)
	if replaces {
		stored, replaces = at.load(tx)
	} else {
		s.warnOfReplaced(tx, at, next)
	}
	if !replaces {
		if t := trailOf(tx); t != nil && len(t.added) < remembered {
			t.added = append(t.added, sample{s, at, next})
		}
		return next
	}
	whole, report := s.shape.Keep(s.codec, next, stored)
	for _, field := range report.Lost {
		at.warn(tx, "field_lost", field, "the stored field "+field+" was lost: this program does not know it, and cannot "+
			"keep it in an item of a list that it changes or replaces, nor in a gob"+upgradeAdvice)
	}
	for _, field := range report.AtRisk {
		at.warn(tx, "field_at_risk", field, "this program does not know the stored field "+field+", and drops it from each item "+
			"of the list that it changes"+upgradeAdvice)
	}
	return whole
}

// warnOfReplaced warns if the value at a location, which the command replaces unread, has unknown fields. The new one
// may stem from it all the same, by way of a caller, a task or a variable.
func (s storing) warnOfReplaced(tx *ringcore.Tx, at location, next []byte) {
	if !tx.Exact() { // a replica's copy says little about what is replaced
		return
	}
	stored, ok := at.load(tx)
	if !ok {
		return
	}
	_, report := s.shape.Keep(s.codec, next, stored)
	for _, field := range append(report.Kept, report.Lost...) {
		at.warn(tx, "field_replaced", field, "a Put has replaced a value with the field "+field+", which this program does not know. "+
			"To keep such fields, Get the value first; to drop them without this warning, delete it first")
	}
}

// warnOfCopies is called at the end of a method. It warns if that seems to have copied or moved a value with unknown
// fields to another key. They are not carried over: a new value that only looks like a copy would get another's data.
func warnOfCopies(tx *ringcore.Tx) {
	if tx == nil || trailOf(tx) == nil {
		return
	}
	t := trailOf(tx)
	for _, source := range t.read {
		for _, field := range source.leftBehind(tx, t.added) {
			source.at.warn(tx, "field_not_copied", field, "the value seems to have been copied or moved to another key, without its "+
				"field "+field+", which this program does not know"+upgradeAdvice)
		}
	}
}

// leftBehind returns the unknown fields of source if one of added, of its type and elsewhere, equals it or outlives it.
func (source *sample) leftBehind(tx *ringcore.Tx, added []sample) []string {
	var elsewhere [][]byte
	for _, a := range added {
		if a.shape == source.shape && a.at != source.at {
			elsewhere = append(elsewhere, a.value)
		}
	}
	if len(elsewhere) == 0 {
		return nil
	}
	known, fields := source.shape.Unknown(source.codec, source.value)
	for _, value := range elsewhere {
		if bytes.Equal(value, known) {
			return fields
		}
	}
	if _, stays := source.at.load(tx); stays {
		return nil
	}
	return fields
}
