package record

import (
	"maps"
	"math"
	"slices"
	"strings"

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

	Requester uint64 `json:"requester,omitzero"` // as in Header
}

// WaitingStarts has the waiting starts of a key, by the tags of their steps.
var WaitingStarts = typed.Map[WaitingStart]{Name: "workflow.starts"}

// NoteWaitingStart records that the command of tx, which starts a child for the step of that tag, must wait for this run.
func (h *Header) NoteWaitingStart(tx *ringcore.Tx, tag string) {
	start, found, _ := WaitingStarts.Get(tx, tag) // an error stays in tx
	if !found {
		start = WaitingStart{Requested: tx.Memo().Due, Since: h.Latest, Requester: tx.Memo().Sender}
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

// WaitingStartPrecedes reports whether a start waits to replace the run, and the call of tx was made after that start. Unless
// it comes from the same parent, it must also have been made while this run was stopping.
func (h *Header) WaitingStartPrecedes(tx *ringcore.Tx) bool {
	due := tx.Memo().Due
	for _, start := range WaitingStarts.Ascend(tx, "", "") {
		follows := start.Requested <= due && (start.Since <= due || comesFrom(tx, start.Requester))
		if start.Behind == h.Started && (due == 0 || follows) {
			return true
		}
	}
	return false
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

// ownSignals returns the keys of the unread signals that do not stay for the next run, which is about to start.
func (h *Header) ownSignals(tx *ringcore.Tx) (keys []string) {
	until := h.ownsSignalsUntil(tx)
	for key, g := range UnreadSignals.Ascend(tx, "", "") {
		if g.Start == nil && (g.Own || g.At <= until) {
			keys = append(keys, key)
		}
	}
	return keys
}

// OwnSignalNames returns the names of the unread signals that ClearOwnSignals deletes.
func (h *Header) OwnSignalNames(tx *ringcore.Tx, hasSuccessor bool) (names []string) {
	if !hasSuccessor && !h.HasWaitingStart(tx) {
		return slices.Collect(maps.Keys(UnreadCounts(tx)))
	}
	for _, key := range h.ownSignals(tx) {
		name, _, _ := strings.Cut(key, "\x00")
		names = append(names, name)
	}
	return slices.Compact(names)
}

// ClearOwnSignals deletes the run's unread signals, except those that stay for a successor or a waiting start.
func (h *Header) ClearOwnSignals(tx *ringcore.Tx, hasSuccessor bool) {
	if !hasSuccessor && !h.HasWaitingStart(tx) {
		ClearMap(tx, SignalsMap)
		return
	}
	for _, key := range h.ownSignals(tx) {
		tx.Map(SignalsMap).Delete([]byte(key))
	}
}
