package record

import (
	"bytes"
	"encoding/binary"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/runcalls"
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
	headerMap  = roster.HeaderMap   // apart, since a write wakes all who follow a query of its map
	stepsMap   = runcalls.StepsMap  // by stepKey
	ValuesMap  = "workflow.values"  // the journal's long values, and its batches
	SignalsMap = "workflow.signals" // those that are unread; see signal.go

	EarlyCancelsMap = "workflow.canceled" // the tags of steps whose cancel has come before their start

	originKey  = "origin"
	outcomeKey = "outcome"
	HeaderKey  = roster.HeaderKey
)

// The typed views of those maps.
var (
	PlainOrigins = typed.Map[Origin]{Name: runMap}
	plainEndings = typed.Map[Ending]{Name: runMap}
	plainHeaders = typed.Map[Header]{Name: headerMap}

	EarlyCancels = typed.Map[struct{}]{Name: EarlyCancelsMap}
)

// PackedCapability says that all members read the packed layout. A run keeps its layout as long as its journal.
const PackedCapability = "workflow-packed"

// Each turn writes the header's entry again, so only this many bytes are packed into it.
const (
	maxPackedOrigin  = 1 << 10
	maxPackedJournal = 2 << 10
)

// Extras is a set of the things that a run may have besides its two entries. Nobody looks for the others. The numbers
// are stored.
type Extras uint8

// The extras.
const (
	originApart Extras = 1 << iota
	stepsApart
	LongValues
	StoredSignals
	OverdueTimer
	stopsOnCancel // stands for Header.StopOnCancel, whose JSON would cost each turn
	Named         // Begin has given out its execution, so it may have to stay as a past run

	allExtras = originApart | stepsApart | LongValues | StoredSignals | OverdueTimer | Named
)

// Store reads and writes the records of one run, in one command.
//
// A record for each part of a run would be simplest, but most runs are short, and would pay for several reads and
// writes at each event. One record for everything would make a long run rewrite its whole journal at each event. So a
// run begins packed into its header's entry, and its origin and journal move out when they outgrow that. The summary
// always has an entry of its own, so that callers who wait for the result are not woken by each step.
//
// The header's Extras list all that lies outside its entry, and nothing else is searched for or deleted. So WillHave
// must precede each such write, and Save must follow each change: until then the header and the packed steps are only
// in memory.
//
// A failure of the Tx undoes the whole command. So the methods leave their errors in the Tx, and Save returns them.
type Store struct {
	scanned []byte // the run's key, if tx has none
	tx      *ringcore.Tx
	header  Header
	stored

	BytesWritten int // by the command so far, roughly
}

// stored is what a turn knows of its run's entries, besides the header.
type stored struct {
	packed  bool
	extras  Extras   // all of them in the plain layout
	journal [][]byte // the encoded steps, unless they lie apart
	unknown []byte   // the JSON of the packed header, if that has fields of a later release

	origin      Origin
	originKnown bool
	ending      Ending // only if it is new

	// What save has to write.
	newRun, newOrigin, newEnding bool
}

// MayHave reports whether it is worth looking for e.
func (st *Store) MayHave(e Extras) bool { return st.extras&e != 0 }

// WillHave precedes a write of e.
func (st *Store) WillHave(e Extras) { st.extras |= e }

// NewStore returns the store of a run that has no entries yet.
func NewStore(tx *ringcore.Tx, h Header) Store { return Store{tx: tx, header: h} }

// Open reads the header of the key's run. It reports false if the key has none, or tx has failed.
func Open(tx *ringcore.Tx) (st Store, found bool) { return OpenOf(tx, nil) }

// OpenOf is Open for a scan, whose tx has no key. Such a store reads the header, the origin, the summary and the open steps.
func OpenOf(tx *ringcore.Tx, key []byte) (st Store, found bool) {
	st.tx = tx
	st.scanned = key
	b, found := st.entries(headerMap).Get([]byte(HeaderKey))
	if !found {
		return st, false
	}
	if isPacked(b) {
		tx.Fail(unpackRun(b, &st.header, &st.stored))
	} else {
		st.header, _, _ = plainHeaders.Of("", string(key)).Get(tx, HeaderKey)
		st.header.adoptCourse()
		st.extras = allExtras
	}
	return st, tx.Err() == nil
}

// entries returns a map of the run's key.
func (st *Store) entries(name string) ringcore.Map {
	if st.scanned != nil {
		return st.tx.Map(name).Of("", st.scanned)
	}
	return st.tx.Map(name)
}

// Values returns the ValuesMap of the run's key.
func (st *Store) Values() ringcore.Map { return st.entries(ValuesMap) }

// Create gives a key without a run the entries of one, at the next save.
func (st *Store) Create(o Origin) {
	st.stored = stored{packed: mayPack(st.tx), newRun: true}
	if !st.packed {
		st.WillHave(allExtras)
	}
	st.SetOrigin(o)
}

func mayPack(tx *ringcore.Tx) bool {
	return tx.Capability(PackedCapability) > 0 && tx.Capability(JournalCapability) > 0
}

// Save writes the header, and whatever else the turn has set.
func (st *Store) Save() error {
	if st.packed {
		st.savePacked()
	} else {
		st.savePlain()
	}
	st.newRun = false
	st.newOrigin = false
	st.newEnding = false
	return st.tx.Err()
}

func (st *Store) savePlain() {
	if st.newOrigin {
		st.tx.Fail(PlainOrigins.Put(st.tx, originKey, st.origin))
	}
	switch {
	case st.newEnding && st.ending.Ended:
		st.tx.Fail(plainEndings.Put(st.tx, outcomeKey, st.ending))
	case st.newEnding:
		st.tx.Map(runMap).Delete([]byte(outcomeKey))
	}
	st.tx.Fail(plainHeaders.Put(st.tx, HeaderKey, st.header))
}

func (st *Store) savePacked() {
	if st.newOrigin && st.origin.size() > maxPackedOrigin {
		st.WillHave(originApart)
	}
	if st.newOrigin && st.MayHave(originApart) {
		st.tx.Map(headerMap).Put([]byte(originKey), packOrigin(&st.origin))
	}
	b, err := packRun(&st.header, &st.stored)
	st.tx.Fail(err)
	st.tx.Map(headerMap).Put([]byte(HeaderKey), b)
	if st.newRun || st.newEnding {
		o := st.LoadOrigin()
		b, err := packSummary(&Summary{Workflow: o.Workflow, Caller: o.Caller, Ending: st.ending})
		st.tx.Fail(err)
		st.tx.Map(runMap).Put([]byte(originKey), b)
	}
}

// LoadOrigin returns what the run was started with.
func (st *Store) LoadOrigin() Origin {
	switch {
	case st.originKnown:
	case st.packed:
		b, _ := st.entries(headerMap).Get([]byte(originKey))
		st.tx.Fail(unpackOrigin(b, &st.origin))
	default:
		st.origin, _, _ = PlainOrigins.Of("", string(st.scanned)).Get(st.tx, originKey)
	}
	st.originKnown = true
	return st.origin
}

// SetOrigin replaces the origin at the next Save.
func (st *Store) SetOrigin(o Origin) {
	st.origin = o
	st.originKnown = true
	st.newOrigin = true
}

// SetEnding takes the zero value for a run that goes on after its end.
func (st *Store) SetEnding(e Ending) {
	st.ending = e
	st.newEnding = true
}

// LoadSummary reads nothing that changes between a run's start and its end. It reports false if the key has no run, or
// tx has failed.
func LoadSummary(tx *ringcore.Tx) (run Summary, found bool) {
	st := Store{tx: tx}
	return st.Summary()
}

// Summary is LoadSummary for the store's key.
func (st *Store) Summary() (run Summary, found bool) {
	tx := st.tx
	b, found := st.entries(runMap).Get([]byte(originKey))
	switch {
	case !found:
	case isPacked(b):
		tx.Fail(unpackSummary(b, &run))
	default:
		o, _, _ := PlainOrigins.Of("", string(st.scanned)).Get(tx, originKey)
		ended, _, _ := plainEndings.Of("", string(st.scanned)).Get(tx, outcomeKey)
		run = Summary{Workflow: o.Workflow, Caller: o.Caller, Ending: ended}
	}
	return run, found && tx.Err() == nil
}

// stepKey is where a step lies in stepsMap, and its long value in ValuesMap.
func stepKey(index int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(index)) }

// StoreStep replaces a step of the journal, or adds the next. save must follow.
func (st *Store) StoreStep(s *Step) {
	switch {
	case st.MayHave(stepsApart):
		st.tx.Map(stepsMap).Put(stepKey(s.Index), s.encode())
	case s.Index == len(st.journal):
		st.journal = append(st.journal, s.encode())
	default:
		st.journal[s.Index] = s.encode()
	}
	if st.journalSize() > maxPackedJournal {
		for i, b := range st.journal {
			st.tx.Map(stepsMap).Put(stepKey(i), b)
		}
		st.journal = nil
		st.WillHave(stepsApart)
	}
}

func (st *stored) journalSize() (size int) {
	for _, b := range st.journal {
		size += len(b)
	}
	return size
}

// LoadStep returns one step; nil if the journal lacks it, or tx has failed.
func (st *Store) LoadStep(index int) *Step {
	if index >= 0 && index < len(st.journal) {
		return st.readStep(index, st.journal[index])
	}
	if !st.MayHave(stepsApart) {
		return nil
	}
	b, found := st.tx.Map(stepsMap).Get(stepKey(index))
	if !found {
		return nil
	}
	return st.readStep(index, b)
}

// LoadSteps returns the journal, unless tx fails.
func (st *Store) LoadSteps() []*Step {
	steps := make([]*Step, 0, len(st.journal)+1)
	for i, b := range st.journal {
		steps = append(steps, st.readStep(i, b))
	}
	if st.MayHave(stepsApart) {
		steps = st.loadStepsApart()
	}
	if st.tx.Err() != nil {
		return nil
	}
	if st.header.Course.Branches {
		linkBranches(steps)
	}
	return steps
}

func (st *Store) loadStepsApart() (steps []*Step) {
	for key, b := range st.entries(stepsMap).Ascend(nil, nil) {
		if len(key) != 4 || int(binary.BigEndian.Uint32(key)) != len(steps) {
			st.tx.Fail(Unreadable(len(steps)))
		}
		steps = append(steps, st.readStep(len(steps), bytes.Clone(b)))
	}
	return steps
}

func (st *Store) readStep(index int, b []byte) *Step {
	s := parseStep(index, b)
	if s == nil {
		st.tx.Fail(Unreadable(index))
	}
	return s
}

// clearJournal empties the journal of a run that has not ended, and gives it the layout that a new run would get.
func (st *Store) clearJournal() {
	if st.packed != mayPack(st.tx) {
		o := st.LoadOrigin()
		st.Remove()
		st.Create(o)
		st.WillHave(Named | StoredSignals | OverdueTimer)
		return
	}
	st.removeJournal()
	if st.packed {
		st.extras &^= stepsApart | LongValues
	}
}

func (st *Store) removeJournal() {
	st.journal = nil
	if st.MayHave(stepsApart) {
		ClearMap(st.tx, stepsMap)
	}
	if st.MayHave(LongValues) {
		ClearMap(st.tx, ValuesMap)
	}
}

// Remove deletes the run, and leaves its unread signals.
func (st *Store) Remove() {
	st.removeJournal()
	if st.MayHave(originApart) {
		ClearMap(st.tx, headerMap)
		ClearMap(st.tx, runMap)
		return
	}
	st.tx.Map(headerMap).Delete([]byte(HeaderKey))
	st.tx.Map(runMap).Delete([]byte(originKey))
}

// ClearMap deletes all entries of one of the key's maps.
func ClearMap(tx *ringcore.Tx, name string) { tx.Map(name).DeleteRange(nil, nil) }
