package typed

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// A stored value keeps the fields that its type lacks. Decoding notices such fields. Only after it has, anywhere in the
// process, does a Put read the value that it replaces and copy them from there. So a call needs no copy of all that it
// has read.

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
	return peek(tx, []byte(l.key))
}

// peek returns the record under key as the command has left it so far.
func peek(tx *ringcore.Tx, key []byte) ([]byte, bool) {
	memo := tx.Memo()
	read := memo.Read
	r, ok := tx.Held(key)
	memo.Read = read // the program has not seen it
	return r.Value, ok && !r.Deleted()
}

// warn raises a warning about the value at l, or about the call if l is zero. Without a tx it does nothing.
func (l location) warn(tx *ringcore.Tx, kind, field, text string) {
	if tx == nil {
		return
	}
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
	read     []sample           // the first ones, the last, and the one before each of written
	overflow bool               // there were more
	added    []sample           // the values stored since that replace nothing which the call has read
	written  []jsoncodec.Change // all that it has stored or sent since: the first ones and the last
}

// sample is an encoded value.
type sample struct {
	storing
	at    location
	value []byte
}

// noteRead remembers a value that may have unknown fields.
func (s storing) noteRead(tx *ringcore.Tx, at location, value []byte) {
	if path := s.shape.Rounded(s.codec, value); path != "" {
		s.warnOfChange(tx, at, "stored", jsoncodec.Loss{Path: strings.TrimPrefix(path, "."), Why: roundedAdvice})
	}
	t := trailOf(tx)
	if t == nil {
		t = new(trail)
		memoOf(tx).trail = t
	}
	if len(t.read) < remembered+len(t.written) {
		t.read = append(t.read, sample{s, at, bytes.Clone(value)})
		return
	}
	t.overflow = true
	last := &t.read[len(t.read)-1]
	*last = sample{s, at, append(last.value[:0], value...)}
}

const roundedAdvice = "has a whole number that an interface reads as a rounded float64: use an integer type or json.RawMessage"

// noteWritten remembers a value that is about to be stored, if a part of it may stem from one with unknown fields.
func (s storing) noteWritten(tx *ringcore.Tx, at location, next []byte) {
	t := trailOf(tx)
	if t == nil || !jsoncodec.MayHaveObjects(next) {
		return
	}
	change := s.change(nil, next)
	if stored, ok := at.load(tx); ok {
		change.Before = bytes.Clone(stored)
	}
	t.addWritten(change)
}

// noteSent is noteWritten for the arguments of a deferred call. tx may be nil.
func (s storing) noteSent(tx *ringcore.Tx, args []byte) {
	if tx != nil && trailOf(tx) != nil && jsoncodec.MayHaveObjects(args) {
		trailOf(tx).addWritten(s.change(nil, args))
	}
}

func (t *trail) addWritten(c jsoncodec.Change) {
	t.written = append(t.written[:min(len(t.written), remembered-1)], c)
}

func (s storing) change(before, after []byte) jsoncodec.Change {
	return jsoncodec.Change{Shape: s.shape, Codec: s.codec, Before: before, After: after}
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

const upgradeAdvice = ". If the field is obsolete, list it in the type's RetiredFields; otherwise run a release that has it on all nodes"

// keep returns the encoded value next with the unknown fields of the value that it replaces.
func (s storing) keep(tx *ringcore.Tx, at location, next []byte) ([]byte, error) {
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
		return next, nil
	}
	return s.carry(tx, at, next, stored)
}

// carry returns the encoded value next with the unknown fields of stored. It fails if one would be erased, unless the
// service's setting allows that. It warns of all others that are lost.
func (s storing) carry(tx *ringcore.Tx, at location, next, stored []byte) ([]byte, error) {
	whole, report := s.shape.Keep(s.codec, next, stored)
	if loss := s.shape.WouldLose(report.Erased); loss != nil && !dropsUnknown(tx) {
		return nil, s.refuseLoss(tx, at, loss.Error())
	}
	for _, field := range report.Lost {
		at.warn(tx, "field_lost", field, "the stored field "+field+" was lost: this program does not know it, and cannot "+
			"keep it in an item of a list that it changes or replaces, beyond the end of an array, or in a gob"+upgradeAdvice)
	}
	for _, field := range report.AtRisk {
		at.warn(tx, fieldAtRisk, field, "this program does not know the stored field "+field+", and cannot keep it in an item "+
			"of the list that it changes"+upgradeAdvice)
	}
	return whole, nil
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
			"To keep such fields, Get the value first; to drop them without this warning, list them in the type's RetiredFields")
	}
}

// warnOfCopies is called at the end of a method. It warns if that seems to have copied or moved a value with unknown
// fields, or a part of one. They are not carried over: a new value that only looks like a copy would get another's data.
func warnOfCopies(tx *ringcore.Tx) {
	if tx == nil || trailOf(tx) == nil {
		return
	}
	t := trailOf(tx)
	moves := jsoncodec.Moves{Written: t.written}
	for _, source := range t.read {
		fields := source.leftBehind(tx, t.added)
		if len(fields) == 0 && len(t.written) > 0 {
			change := source.change(source.value, nil)
			if now, stays := source.at.load(tx); stays {
				change.After = now
			}
			fields = moves.LeftBehind(change)
		}
		source.at.warnOfMoved(tx, fields)
	}
}

func (l location) warnOfMoved(tx *ringcore.Tx, fields []string) {
	for _, field := range fields {
		l.warn(tx, "field_not_copied", field, "the value, or a part of it, seems to have been copied or moved to another key or place, "+
			"without the field "+field+", which this program does not know"+upgradeAdvice)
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
