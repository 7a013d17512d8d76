package workflow

import (
	"bytes"
	"encoding/binary"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// This file loads and stores a run. No other knows which of two layouts it has:
//
//	entry                     plain, as in release 4   packed; see packed.go
//	workflow/origin           the origin               the summary, written at the start and at the end
//	workflow/outcome          the ending               -
//	workflow.header/header    the header               the header, and the origin and the journal if they are short
//	workflow.header/origin    -                        a long origin
//	workflow.steps/INDEX      the journal              a long journal
//
// A release that lacks the packed layout looks for a run in the first entry or the third. Both exist, and are marked
// as a later version. So that release fails with not_supported, and never takes the key for free.

// A run is entries of its key's maps, which leaves the key's own state to the author.
const (
	runMap     = "workflow"
	headerMap  = "workflow.header"  // apart, since a write wakes all who follow a query of its map
	stepsMap   = "workflow.steps"   // by stepKey
	valuesMap  = "workflow.values"  // the journal's long values, and its batches
	signalsMap = "workflow.signals" // those that are unread; see signal.go

	earlyCancelsMap = "workflow.canceled" // the tags of steps whose cancel has come before their start

	originKey  = "origin"
	outcomeKey = "outcome"
	headerKey  = "header"
)

var (
	plainOrigins = typed.Map[origin]{Name: runMap}
	plainEndings = typed.Map[ending]{Name: runMap}
	plainHeaders = typed.Map[header]{Name: headerMap}

	listedHeaders = typed.Map[listedHeader]{Name: headerMap, Codec: listingCodec{}}
	earlyCancels  = typed.Map[none]{Name: earlyCancelsMap}
)

// packedCapability says that all members read the packed layout. A run keeps its layout as long as its journal.
const packedCapability = "workflow-packed"

// Each turn writes the header's entry again, so only this many bytes are packed into it.
const (
	maxPackedOrigin  = 1 << 10
	maxPackedJournal = 2 << 10
)

// extras is a set of the things that a run may have besides its two entries. Nobody looks for the others. The numbers
// are stored.
type extras uint8

const (
	originApart extras = 1 << iota
	stepsApart
	longValues
	storedSignals
	overdueTimer

	allExtras = originApart | stepsApart | longValues | storedSignals | overdueTimer
)

// stored is what a turn knows of its run's entries, besides the header.
type stored struct {
	packed  bool
	extras  extras   // all of them in the plain layout
	journal [][]byte // the encoded steps, unless they lie apart
	unknown []byte   // the JSON of the packed header, if that has fields of a later release

	origin      origin
	originKnown bool
	ending      ending // only if it is new

	// What save has to write.
	newRun, newOrigin, newEnding bool
}

func (t *turn) mayHave(e extras) bool { return t.stored.extras&e != 0 }

func (t *turn) willHave(e extras) { t.stored.extras |= e }

// open returns the turn of the key's run; nil if it has none, or tx has failed.
func (s *service) open(tx *ringcore.Tx) *turn {
	b, found := tx.Map(headerMap).Get([]byte(headerKey))
	if !found {
		return nil
	}
	t := &turn{service: s, tx: tx}
	if isPacked(b) {
		tx.Fail(unpackRun(b, &t.header, &t.stored))
	} else {
		t.header, _, _ = plainHeaders.Get(tx, headerKey)
		t.header.adoptCourse()
		t.stored.extras = allExtras
	}
	if tx.Err() != nil {
		return nil
	}
	return t
}

// create gives a key without a run the entries of one, at the next save.
func (t *turn) create(o origin) {
	t.stored = stored{packed: mayPack(t.tx), newRun: true}
	if !t.stored.packed {
		t.willHave(allExtras)
	}
	t.setOrigin(o)
}

func mayPack(tx *ringcore.Tx) bool {
	return tx.Capability(packedCapability) > 0 && tx.Capability(journalCapability) > 0
}

// save writes the header, and whatever else the turn has set.
func (t *turn) save() error {
	if t.stored.packed {
		t.savePacked()
	} else {
		t.savePlain()
	}
	t.stored.newRun = false
	t.stored.newOrigin = false
	t.stored.newEnding = false
	return t.tx.Err()
}

func (t *turn) savePlain() {
	st := &t.stored
	if st.newOrigin {
		t.tx.Fail(plainOrigins.Put(t.tx, originKey, st.origin))
	}
	switch {
	case st.newEnding && st.ending.Ended:
		t.tx.Fail(plainEndings.Put(t.tx, outcomeKey, st.ending))
	case st.newEnding:
		t.tx.Map(runMap).Delete([]byte(outcomeKey))
	}
	t.tx.Fail(plainHeaders.Put(t.tx, headerKey, t.header))
}

func (t *turn) savePacked() {
	st := &t.stored
	if st.newOrigin && st.origin.size() > maxPackedOrigin {
		t.willHave(originApart)
	}
	if st.newOrigin && t.mayHave(originApart) {
		t.tx.Map(headerMap).Put([]byte(originKey), packOrigin(&st.origin))
	}
	b, err := packRun(&t.header, st)
	t.tx.Fail(err)
	t.tx.Map(headerMap).Put([]byte(headerKey), b)
	if st.newRun || st.newEnding {
		o := t.loadOrigin()
		b, err := packSummary(&summary{workflow: o.Workflow, caller: o.Caller, ending: st.ending})
		t.tx.Fail(err)
		t.tx.Map(runMap).Put([]byte(originKey), b)
	}
}

func (t *turn) loadOrigin() origin {
	st := &t.stored
	switch {
	case st.originKnown:
	case st.packed:
		b, _ := t.tx.Map(headerMap).Get([]byte(originKey))
		t.tx.Fail(unpackOrigin(b, &st.origin))
	default:
		st.origin, _, _ = plainOrigins.Get(t.tx, originKey)
	}
	st.originKnown = true
	return st.origin
}

func (t *turn) setOrigin(o origin) {
	t.stored.origin = o
	t.stored.originKnown = true
	t.stored.newOrigin = true
}

// setEnding takes the zero value for a run that goes on after its end.
func (t *turn) setEnding(e ending) {
	t.stored.ending = e
	t.stored.newEnding = true
}

// loadSummary reads nothing that changes between a run's start and its end. It reports false if the key has no run, or
// tx has failed.
func loadSummary(tx *ringcore.Tx) (run summary, found bool) {
	b, found := tx.Map(runMap).Get([]byte(originKey))
	switch {
	case !found:
	case isPacked(b):
		tx.Fail(unpackSummary(b, &run))
	default:
		o, _, _ := plainOrigins.Get(tx, originKey)
		ended, _, _ := plainEndings.Get(tx, outcomeKey)
		run = summary{workflow: o.Workflow, caller: o.Caller, ending: ended}
	}
	return run, found && tx.Err() == nil
}

// stepKey is where a step lies in stepsMap, and its long value in valuesMap.
func stepKey(index int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(index)) }

// storeStep replaces a step of the journal, or adds the next. save must follow.
func (t *turn) storeStep(s *step) {
	st := &t.stored
	switch {
	case t.mayHave(stepsApart):
		t.tx.Map(stepsMap).Put(stepKey(s.index), s.encode())
	case s.index == len(st.journal):
		st.journal = append(st.journal, s.encode())
	default:
		st.journal[s.index] = s.encode()
	}
	if st.journalSize() > maxPackedJournal {
		for i, b := range st.journal {
			t.tx.Map(stepsMap).Put(stepKey(i), b)
		}
		st.journal = nil
		t.willHave(stepsApart)
	}
}

func (st *stored) journalSize() (size int) {
	for _, b := range st.journal {
		size += len(b)
	}
	return size
}

// loadStep returns one step; nil if the journal lacks it, or tx has failed.
func (t *turn) loadStep(index int) *step {
	if index >= 0 && index < len(t.stored.journal) {
		return t.readStep(index, t.stored.journal[index])
	}
	if !t.mayHave(stepsApart) {
		return nil
	}
	b, found := t.tx.Map(stepsMap).Get(stepKey(index))
	if !found {
		return nil
	}
	return t.readStep(index, b)
}

// loadSteps returns the journal, unless tx fails.
func (t *turn) loadSteps() []*step {
	steps := make([]*step, 0, len(t.stored.journal)+1)
	for i, b := range t.stored.journal {
		steps = append(steps, t.readStep(i, b))
	}
	if t.mayHave(stepsApart) {
		steps = t.loadStepsApart()
	}
	if t.tx.Err() != nil {
		return nil
	}
	return steps
}

func (t *turn) loadStepsApart() (steps []*step) {
	for key, b := range t.tx.Map(stepsMap).Ascend(nil, nil) {
		if len(key) != 4 || int(binary.BigEndian.Uint32(key)) != len(steps) {
			t.tx.Fail(unreadable(len(steps)))
		}
		steps = append(steps, t.readStep(len(steps), bytes.Clone(b)))
	}
	return steps
}

func (t *turn) readStep(index int, b []byte) *step {
	s := parseStep(index, b)
	if s == nil {
		t.tx.Fail(unreadable(index))
	}
	return s
}

// clearJournal is for a run that has not ended. It gets the layout that a new run would get.
func (t *turn) clearJournal() {
	if t.stored.packed != mayPack(t.tx) {
		o := t.loadOrigin()
		t.remove()
		t.create(o)
		t.willHave(storedSignals | overdueTimer)
		return
	}
	t.removeJournal()
	if t.stored.packed {
		t.stored.extras &^= stepsApart | longValues
	}
}

func (t *turn) removeJournal() {
	t.stored.journal = nil
	if t.mayHave(stepsApart) {
		clearMap(t.tx, stepsMap)
	}
	if t.mayHave(longValues) {
		clearMap(t.tx, valuesMap)
	}
}

// remove deletes the run, and leaves its unread signals.
func (t *turn) remove() {
	t.removeJournal()
	if t.mayHave(originApart) {
		clearMap(t.tx, headerMap)
		clearMap(t.tx, runMap)
		return
	}
	t.tx.Map(headerMap).Delete([]byte(headerKey))
	t.tx.Map(runMap).Delete([]byte(originKey))
}

func clearMap(tx *ringcore.Tx, name string) { tx.Map(name).DeleteRange(nil, nil) }

// listedHeader is a header that is only read, from either layout.
type listedHeader header

// listingCodec reads a listedHeader.
type listingCodec struct{ typed.JSON }

func (listingCodec) Unmarshal(b []byte, v any) (err error) {
	h := (*header)(v.(*listedHeader))
	if isPacked(b) {
		return unpackRun(b, h, new(stored))
	}
	*h, _, err = typed.Decode[header](nil, b)
	return err
}
