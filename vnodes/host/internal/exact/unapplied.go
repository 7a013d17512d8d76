package exact

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
)

// unapplied is the writes of the log's entries that the records do not hold durably yet.
//
// A leader runs the next command before the last one is committed, or it could run only one for each round trip. That
// command must see the last one's writes. Putting them into the records at once would be wrong: a new leader may discard
// the entry, and handoffs, repairs and backups would have copied writes that never happened. So the writes stay in this
// overlay, through which commands read the records. A command sees all of it, and a query only the committed part.
// Committed entries are applied later, in batches.
//
// The overlay always mirrors the log: when entries are replaced, follow replaces their writes. The writes will soon need
// room in the memtables, so every change of their size is reported to the valve that paces writes to the disk.
//
// The group's mutex guards it. logged may be read without that.
type unapplied struct {
	logged   atomic.Int32 // about how many writes the overlay has; 0 if none
	overlay  overlay.Overlay
	backlog  int             // bytes in overlay
	reported pressure.Logged // how much of backlog has been reported to the valve
	retryAt  uint64          // the index of the newest entry whose command ran as a retry
	indexed  consensus.Mark  // the last entry that was added to overlay; zero if unknown
	newest   uint64          // no write of the overlay has a later stamp
}

// follow updates the overlay after the log's entries from an index on have been replaced by entries. It leaves out those
// that do not parse, and returns their errors.
func (u *unapplied) follow(from uint64, entries []consensus.Entry, valve *pressure.Valve) (failed error) {
	if i := u.indexed.Index - from; i < uint64(len(entries)) && entries[i].Term == u.indexed.Term {
		from, entries = from+i+1, entries[i+1:] // the overlay already has these: same index and term means same entries
	}
	u.indexed = consensus.Mark{}
	if len(entries) > 0 {
		u.indexed = consensus.Mark{Index: from + uint64(len(entries)) - 1, Term: entries[len(entries)-1].Term}
	}
	if kept := u.overlay.UpTo(from - 1); len(kept) < len(u.overlay) {
		u.overlay = slices.Clip(kept)
		u.backlog = kept.Size()
	}
	before := len(u.overlay)
	for i := range entries {
		o, writes, ok := parseOutcome(entries[i].Data)
		if !ok {
			continue
		}
		if o.retry {
			u.retryAt = from + uint64(i)
		}
		newest, err := u.overlay.Add(from+uint64(i), writes)
		u.newest = max(u.newest, newest)
		if err != nil {
			failed = errors.Join(failed, err)
		}
	}
	u.backlog += u.overlay[before:].Size()
	valve.SetLogged(&u.reported, u.backlog)
	u.logged.Store(int32(len(u.overlay) + u.backlog/(maxUncommitted/applyAt)))
	return failed
}

// trim drops the writes of the entries up to index, which have been applied.
func (u *unapplied) trim(index uint64, valve *pressure.Valve) {
	applied := u.overlay.UpTo(index)
	u.overlay = u.overlay[len(applied):]
	u.backlog -= applied.Size()
	valve.SetLogged(&u.reported, u.backlog)
	if len(u.overlay) == 0 {
		u.overlay = nil
	}
	u.logged.Store(int32(len(u.overlay)))
}

// full reports whether a leader must make new commands wait, because too many bytes are uncommitted or unapplied.
func (u *unapplied) full(commit uint64) bool {
	if u.backlog <= maxUncommitted {
		return false
	}
	uncommitted := u.overlay[len(u.overlay.UpTo(commit)):]
	return u.backlog > maxUnapplied/2 || uncommitted.Size() > maxUncommitted
}
