package record

import (
	"maps"
	"math"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A parent cannot tell that the start of its child waits for the key's previous run to stop, so it may signal the child
// meanwhile. The stopping run may read such a signal, since its clean-up may need it. If it does not, the signal stays
// for the next run.

// WaitingStart is the start of a child that waits for a run to stop. Its times are in microseconds since 1970.
type WaitingStart struct {
	Requested int64 `json:"requested"` // when the parent sent it
	// Behind is Header.Started of that run. The record outlasts the run if release 7 runs the start, or an operator drops it.
	Behind int64 `json:"behind"`
	Since  int64 `json:"since"` // Header.Latest of that run when the wait began
}

// WaitingStarts has the waiting starts of a key, by the tags of their steps.
var WaitingStarts = typed.Map[WaitingStart]{Name: "workflow.starts"}

// NoteWaitingStart records that the command of tx, which starts a child for the step of that tag, must wait for this run.
func (h *Header) NoteWaitingStart(tx *ringcore.Tx, tag string) {
	start, found, _ := WaitingStarts.Get(tx, tag) // an error stays in tx
	if !found {
		start = WaitingStart{Requested: tx.Memo().Due, Since: h.Latest}
	}
	start.Behind = h.Started
	tx.Fail(WaitingStarts.Put(tx, tag, start))
}

// TakeWaitingStart deletes the record of NoteWaitingStart.
func TakeWaitingStart(tx *ringcore.Tx, tag string) (found bool) {
	_, found, _ = WaitingStarts.Get(tx, tag) // an error stays in tx
	if found {
		tx.Fail(WaitingStarts.Delete(tx, tag))
	}
	return found
}

// HasWaitingStart reports whether a start waits to replace the run.
func (h *Header) HasWaitingStart(tx *ringcore.Tx) bool {
	return h.ownsSignalsUntil(tx) != math.MaxInt64
}

// ownsSignalsUntil returns the time after which unread signals stay for the next run.
func (h *Header) ownsSignalsUntil(tx *ringcore.Tx) int64 {
	until := int64(math.MaxInt64)
	for _, start := range WaitingStarts.Ascend(tx, "", "") {
		if start.Behind == h.Started {
			until = min(until, start.Since)
		}
	}
	return until
}

// OwnsSignal reports whether the run has an unread signal of that name which does not stay for the next run.
func (h *Header) OwnsSignal(tx *ringcore.Tx, name string) bool {
	_, oldest, found := OldestSignal(tx, name)
	return found && oldest.At <= h.ownsSignalsUntil(tx)
}

// ClearOwnSignals deletes the run's unread signals, except those that stay for the next run.
func (h *Header) ClearOwnSignals(tx *ringcore.Tx) {
	if !h.HasWaitingStart(tx) {
		ClearMap(tx, SignalsMap)
		return
	}
	until := h.ownsSignalsUntil(tx)
	for _, name := range slices.Sorted(maps.Keys(UnreadCounts(tx))) {
		tx.Fail(UnreadSignals.DeleteRange(tx, name+"\x00", firstSignalAfter(tx, name, until)))
	}
}

// firstSignalAfter returns the key of the first signal of that name which is later than a time, or else the end of their keys.
func firstSignalAfter(tx *ringcore.Tx, name string, at int64) string {
	end := name + "\x01"
	for key, signal := range UnreadSignals.Ascend(tx, name+"\x00", end) {
		if signal.At > at {
			return key
		}
	}
	return end
}
