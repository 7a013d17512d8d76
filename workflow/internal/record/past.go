package record

import (
	"encoding/binary"
	"fmt"
	"iter"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A past run is one that another has replaced. It is two entries of its key:
//
//	workflow.past/NUMBER EXECUTION     a PastRun as JSON; the number has 8 bytes, and rises with each past run
//	workflow.past-outcomes/EXECUTION   its summary, as in packed.go
//
// The first is short, so a listing reads no results. Both expire by themselves, so they need no timer, and also go under a
// release that does not know them.
const (
	pastMap         = "workflow.past"
	pastOutcomesMap = "workflow.past-outcomes"
	pastNumberSize  = 8
)

// MaxPast is how many past runs a key keeps.
const MaxPast = 100

// PastRun is what the status of a past run needs.
type PastRun struct {
	Execution string `json:"execution"`
	Header    Header `json:"header"` // without what only a replay or a retry needs
	Caller    string `json:"caller,omitempty"`
	Ending    Ending `json:"ending"`           // without the result, and with the first 300 characters of the error
	Reason    string `json:"reason,omitempty"` // where it has timed out, which only its steps could tell
}

// LeavesPast reports whether the run, which has ended, stays as a past run when another replaces it. Keeping every run would cost
// a write to programs that never ask for one.
func (st *Store) LeavesPast() bool {
	return (st.header.State != Completed || st.MayHave(Named)) && st.tx.Capability(ExecutionsCapability) > 0
}

// KeepAsPast stores the status and the outcome of the run, which is about to be removed.
func (st *Store) KeepAsPast(until time.Time, reason string) {
	tx, o := st.tx, st.LoadOrigin()
	run := Summary{Workflow: o.Workflow, Caller: o.Caller, Ending: st.ending}
	if !st.newEnding {
		run, _ = st.Summary()
	}
	past := PastRun{Execution: st.Execution(), Header: st.header.ofPast(), Caller: o.Caller, Ending: run.shortened(), Reason: reason}
	listed, err := typed.Encode(nil, nil, past, nil)
	tx.Fail(err)
	outcome, err := packSummary(&run)
	tx.Fail(err)
	key := binary.BigEndian.AppendUint64(nil, makeRoomForPast(tx, past.Execution))
	tx.Map(pastMap).PutUntil(append(key, past.Execution...), listed, until)
	tx.Map(pastOutcomesMap).PutUntil([]byte(past.Execution), outcome, until)
	st.BytesWritten += len(listed) + len(outcome)
}

func (h *Header) ofPast() Header {
	past := *h
	past.Course = Course{}
	past.Changes = nil
	past.Joined = nil
	past.EarlierErrors = nil
	past.Trace = ""
	past.TraceState = ""
	return past
}

func (e *Ending) shortened() Ending {
	short := *e
	short.Value = nil
	if e.Problem != nil {
		short.Problem = new(*e.Problem)
		short.Problem.Detail = fmt.Sprintf("%.300s", e.Problem.Detail)
	}
	return short
}

// makeRoomForPast returns the number of the next past run. It deletes the oldest if the key has enough, and one with the same
// execution, which a restore has had run twice.
func makeRoomForPast(tx *ringcore.Tx, execution string) (number uint64) {
	var surplus []string
	kept := 0
	for key := range pastEntries(tx) {
		number = max(number, binary.BigEndian.Uint64([]byte(key))+1)
		if kept == MaxPast-1 || key[pastNumberSize:] == execution {
			surplus = append(surplus, key)
		} else {
			kept++
		}
	}
	deletePast(tx, surplus)
	return number
}

func deletePast(tx *ringcore.Tx, keys []string) {
	for _, key := range keys {
		tx.Map(pastMap).Delete([]byte(key))
		tx.Map(pastOutcomesMap).Delete([]byte(key[pastNumberSize:]))
	}
}

// pastEntries yields the entries of pastMap, the latest first.
func pastEntries(tx *ringcore.Tx) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for key, value := range tx.Map(pastMap).Descend(nil, nil) {
			if len(key) != pastNumberSize+executionLength {
				tx.Fail(errDamagedRun)
				return
			}
			if !yield(string(key), value) {
				return
			}
		}
	}
}

// PastFilter selects past runs. An empty field selects all.
type PastFilter struct{ Workflow, Execution, Caller string }

// runs yields those that f selects, with the keys of their entries.
func (f PastFilter) runs(tx *ringcore.Tx) iter.Seq2[string, *PastRun] {
	selects := func(filter, value string) bool { return filter == "" || filter == value }
	return func(yield func(string, *PastRun) bool) {
		for key, value := range pastEntries(tx) {
			if !selects(f.Execution, key[pastNumberSize:]) {
				continue
			}
			run, _, err := typed.Decode[PastRun](nil, value)
			tx.Fail(err)
			if selects(f.Workflow, run.Header.Workflow) && selects(f.Caller, run.Caller) && !yield(key, &run) {
				return
			}
		}
	}
}

// Load returns the past runs of the key that f selects, the latest first.
func (f PastFilter) Load(tx *ringcore.Tx) (runs []*PastRun) {
	for _, run := range f.runs(tx) {
		runs = append(runs, run)
	}
	return runs
}

// Delete deletes the past runs of the key that f selects, and reports whether there were any.
func (f PastFilter) Delete(tx *ringcore.Tx) (found bool) {
	var keys []string
	for key := range f.runs(tx) {
		keys = append(keys, key)
	}
	deletePast(tx, keys)
	return len(keys) > 0
}

// Summary returns the whole outcome of the past run that f names. It reports false if f selects none, or tx has failed.
func (f PastFilter) Summary(tx *ringcore.Tx) (run Summary, found bool) {
	if len(f.Execution) != executionLength {
		return run, false
	}
	b, found := tx.Map(pastOutcomesMap).Get([]byte(f.Execution))
	if !found {
		return run, false
	}
	tx.Fail(unpackSummary(b, &run))
	isSelected := run.VisibleTo(f.Caller) && (f.Workflow == "" || f.Workflow == run.Workflow)
	return run, isSelected && tx.Err() == nil
}
