package record

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
)

// A message names a key, and no run. It may arrive late, after a pause or an outage, or a second time, after a restore.
// By then the key may have a later run, which the sender did not mean. Only times can tell: a run is later than a message
// if its start was requested after that message was sent. It is the request that counts, and not the start, since a start
// and a cancel that one handler sends are both sent before the run exists.

// RerunCapability says that all members replace an ended run if its workflow has Rerun.
const RerunCapability = "workflow-rerun"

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
