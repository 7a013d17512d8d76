package cut

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// tail is the writes of one vnode since some moment, kept in memory for one reader: a backup or the archiver. Each
// round of the reader marks the tail's present end, and collects the writes up to there. So a round costs as much as
// has changed, and not as much as is stored.
//
// Unlike a tail.Tail it keeps the records, and not just their keys. If it looked the keys up when it sends them, it would
// find writes from after the mark, which may be half of a later transaction. A write is added before the store has it, so
// nothing is acknowledged that the tail lacks.
//
// A tail that may differ from the records is no longer intact, and is replaced by an empty one. That happens if its memory
// has run out, an append has failed, or the slot is being filled by a copy. A new tail lacks the slot's earlier writes, so
// it counts for a round's quorum only when it is trusted: when the reader has those writes from other replicas' tails, or
// from reading the records. See session.stored.
type tail struct {
	writes
	v       *slot.Vnode
	breaks  uint32 // breaksOf(v) when the tail began; a later change means that it may differ from the records
	begun   time.Time
	appends atomic.Uint64 // the store has all writes of the tail once its AppendCount reaches this

	// reader.mu guards these.
	trusted bool
	floor   uint64 // if trusted, the reader has all log entries up to this timestamp
}

// intact reports whether t has exactly the writes of its vnode.
func (t *tail) intact() bool { return t.breaks == breaksOf(t.v) && t.whole() }

// writes is a sequence of encoded records. If the reader's memory runs out, it drops them all and becomes broken: a part
// would be of no use, and the vnode's writes must never wait for a backup.
type writes struct {
	mu     sync.Mutex
	pieces [][]byte // the encoded records, in chunks; only the last chunk still grows
	marked int      // how many of the pieces were written before the last mark
	broken bool
}

func (w *writes) add(rd *reader, all []storage.Write) {
	w.mu.Lock()
	defer w.mu.Unlock()
	added := 0
	for i := 0; i < len(all) && !w.broken; i++ {
		r := &all[i].Record
		if n := len(w.pieces); n == w.marked || len(w.pieces[n-1])+len(all[i].Key)+len(r.Value) > pieceBytes {
			w.pieces = append(w.pieces, nil)
		}
		piece := &w.pieces[len(w.pieces)-1]
		added -= cap(*piece)
		*piece = wire.AppendItem(*piece, &wire.Item{Key: all[i].Key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value})
		added += cap(*piece)
	}
	if added == 0 {
		return
	}
	left := rd.room.Add(-int64(added))
	if left < 0 {
		w.forgetLocked(rd, len(w.pieces))
		w.broken = true
	}
}

// mark sets aside what has been written so far. It returns false if writes have been dropped.
func (w *writes) mark() (whole bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.marked = len(w.pieces)
	return !w.broken
}

// taken returns the marked pieces, which do not change any more; false if they are gone.
func (w *writes) taken() ([][]byte, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.pieces[:w.marked]), !w.broken
}

func (w *writes) whole() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.broken
}

// forgetMarked drops the marked pieces.
func (w *writes) forgetMarked(rd *reader) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetLocked(rd, w.marked)
}

// reset drops all pieces. If broken is set, later writes are ignored too.
func (w *writes) reset(rd *reader, broken bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetLocked(rd, len(w.pieces))
	w.broken = broken
}

func (w *writes) forgetLocked(rd *reader, n int) {
	for _, piece := range w.pieces[:n] {
		rd.room.Add(int64(cap(piece)))
	}
	w.pieces = slices.Delete(w.pieces, 0, n)
	w.marked = 0
}
