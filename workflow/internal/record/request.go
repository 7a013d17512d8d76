package record

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
)

// A message names a key, and no run. It may arrive late, after a pause or an outage, or a second time, after a restore.
// By then the key may have a later run, which the sender did not mean. Only times can tell: a run is later than a message
// if its start was requested after that message was sent. It is the request that counts, and not the start, since a start
// and a cancel that one handler sends are both sent before the run exists.

// RerunCapability says that all members replace an ended run if its workflow has Rerun.
const RerunCapability = runcalls.RerunCapability

// EventsCapability says that all members have the command of SendOrStart, start successors, and can cancel the steps
// that a killed run has left behind.
const EventsCapability = runcalls.EventsCapability

// NoteRequest records when the start of a new run was requested, if that was before the command of tx.
func (h *Header) NoteRequest(tx *ringcore.Tx) {
	if due := tx.Memo().Due; due < h.Started {
		h.Requested = due
	}
}

// maxJoined bounds the header of a run that a timer joins again and again.
const maxJoined = 2 * MaxParents

// NoteJoin records the seed of a start that has joined the open run, so that its repeat is not taken for a new start.
func (h *Header) NoteJoin(seed string) {
	if !slices.Contains(h.Joined, seed) {
		all := append(h.Joined, seed)
		h.Joined = all[max(len(all)-maxJoined, 0):]
	}
}

// LaterBy returns how long after the message or timer of tx was due the run was requested. It is 0 if the run is not
// later, and in any other command.
func (h *Header) LaterBy(tx *ringcore.Tx) time.Duration {
	due := tx.Memo().Due
	requested := cmp.Or(h.Requested, h.Started)
	clocksWentBack := requested > tx.Now().UnixMicro()
	if due == 0 || clocksWentBack {
		return 0
	}
	return time.Duration(max(requested-due, 0)) * time.Microsecond
}

// A cancel can also arrive before the start that it means: the two may come from different keys, or the start may be
// parked. So a key remembers its latest cancel, and a run that was requested before that begins cancelled. The outcome
// is the same as if the two had arrived in order.

// cancelMemory bounds what a key without a run stores. It is as long as an operator has by default to retry a run.
const cancelMemory = 7 * 24 * time.Hour

// ClockDoubt is how far the times of two nodes may differ. A node's time jumps if it is 250 ms from the others.
const ClockDoubt = 500 * time.Millisecond

// latestCancels has the time at which a cancel was sent, in microseconds since 1970. Its keys are the names of workflows
// for a CancelCommand, and the tags of steps for a parent's cancel.
var latestCancels = typed.Map[int64]{Name: "workflow.cancels"}

// RememberCancel records that the message or timer of tx cancels a target: a workflow's name, or the tag of a parent's
// step. In any other command it does nothing.
func RememberCancel(tx *ringcore.Tx, target string) {
	if due := tx.Memo().Due; due != 0 && tx.Capability(RerunCapability) > 0 {
		tx.Fail(latestCancels.PutUntil(tx, target, max(due, latestCancel(tx, target)), tx.Now().Add(cancelMemory)))
	}
}

// OvertakenByCancel reports whether a cancel of the target was sent after the message or timer of tx, and has run already.
// Timers that are due together run in the order in which they were set, so a cancel of the same time has overtaken nothing.
func OvertakenByCancel(tx *ringcore.Tx, target string) bool {
	due := tx.Memo().Due
	return due != 0 && due < latestCancel(tx, target)
}

// latestCancel returns 0 if the key remembers none, or if the clocks have since been set back to before it.
func latestCancel(tx *ringcore.Tx, target string) int64 {
	sent, _, _ := latestCancels.Get(tx, target) // an error stays in tx
	if sent > tx.Now().Add(ClockDoubt).UnixMicro() {
		return 0
	}
	return sent
}

// A signal may be sent before its run is requested, so the time of that request cannot tell whether it is late. It is late
// if it was sent before the key's previous run ended. A run with Rerun leaves that time to the run that replaces it. If it
// is removed without one, the key remembers the time for as long as it remembers a cancel. A signal that is older than
// that memory counts as late.

var latestEnds = typed.Map[int64]{Name: runcalls.EndsMap}

const latestEndKey = "latest"

// EndedBy returns when the run has ended, or now if it is open. Ended may be ahead of the clock: see NextTime.
func (h *Header) EndedBy(now time.Time) int64 {
	return min(cmp.Or(h.Ended, now.UnixMicro()), now.UnixMicro())
}

// Follow records the end of the run that this one replaces.
func (h *Header) Follow(previousEnd int64) { h.PreviousEnd = previousEnd }

// NoteRequester records the key whose message starts the run, if there is one.
func (h *Header) NoteRequester(tx *ringcore.Tx) { h.Requester = tx.Memo().Sender }

// MayBeForEarlierRun reports whether the signal of tx was sent before this run began, and does not follow its start.
//
// A handler may cancel a run, start the next and signal that, all at once. And a parent signals its child without knowing
// whether that has begun. Any other start that precedes a signal proves nothing: if it was merely delayed, the signal's
// sender has still seen the earlier run.
func (h *Header) MayBeForEarlierRun(tx *ringcore.Tx) bool {
	if h.LaterBy(tx) > 0 {
		return true
	}
	due := tx.Memo().Due
	followsStart := comesFrom(tx, h.Requester) && (h.IsChild() || due < h.Requested+ClockDoubt.Microseconds())
	return due < h.Started && !followsStart
}

// comesFrom reports whether the message of tx is from the key that has requested a run.
func comesFrom(tx *ringcore.Tx, requester uint64) bool {
	return requester != 0 && tx.Memo().Sender == requester
}

// RememberEnd stores when the run has ended, before the run is deleted without a successor.
func (h *Header) RememberEnd(tx *ringcore.Tx) {
	tx.Fail(latestEnds.PutUntil(tx, latestEndKey, h.EndedBy(tx.Now()), tx.Now().Add(cancelMemory)))
}

// SentBeforeEnd reports whether the message or timer of tx may have been due before the end of a run that the key no longer has.
// previousEnd is that of the present run's header, if there is one.
func SentBeforeEnd(tx *ringcore.Tx, previousEnd int64) bool {
	due := tx.Memo().Due
	if due == 0 {
		return false
	}
	if previousEnd == 0 {
		remembered, _, _ := latestEnds.Get(tx, latestEndKey) // an error stays in tx
		previousEnd = max(remembered, tx.Now().Add(-cancelMemory).UnixMicro())
	}
	clocksWentBack := previousEnd > tx.Now().Add(ClockDoubt).UnixMicro()
	return due < previousEnd && !clocksWentBack
}
