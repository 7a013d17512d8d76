package cut

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/memory"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	maxBackups   = 8
	followerIdle = time.Minute // without a round, after which a node drops a follower's tails
	maxTailBytes = 256 << 20   // for the archive at a node, and as much for all backups; each at most 1/tailShare of the memory
	tailShare    = 16
	pieceBytes   = 64 << 10
)

// Follower describes the reader of a series of rounds.
type Follower struct {
	ID       string    `json:"id"`                // of the series
	Archive  string    `json:"archive,omitempty"` // the archive's id; empty for a backup
	Services []string  `json:"services"`
	After    string    `json:"after,omitempty"` // the token of the last round that it has stored
	Seq      uint64    `json:"seq,omitempty"`   // how many of its rounds have had records
	Stored   time.Time `json:"stored,omitzero"` // when that round began

	Every time.Duration `json:"every,omitempty"` // between its rounds, if that is long
}

// Logs is what rounds need of the replicated logs.
type Logs interface {
	Progress(*slot.Vnode) slot.LogProgress
	// Hurry has a slot apply what is committed. With tell, a leader also sends its commit index at once.
	Hurry(v *slot.Vnode, tell bool)
}

// Hints is what rounds need of the hints.
type Hints interface {
	CheckPause()
	All() []*slot.Vnode
	Counted(holder ring.NodeID, svc *service.Service, p ring.Partition) bool
}

// Part is the part of a host that keeps tails and runs rounds.
type Part struct {
	*env.Env
	slots *slot.Table
	logs  Logs
	hints Hints
	hold  hold

	archiveRoom, backupRoom atomic.Int64 // bytes that tails may still take

	followers atomic.Pointer[[]*follower] // replaced under mu

	mu       sync.Mutex
	archived Follower
}

// New returns the part, which observes the vnodes of slots. Package quiesce must be registered there already.
func New(slots *slot.Table, logs Logs, hints Hints) *Part {
	c := &Part{Env: slots.Env, slots: slots, logs: logs, hints: hints, hold: hold{slots: slots}}
	c.archiveRoom.Store(min(maxTailBytes, memory.Allowed()/tailShare))
	c.backupRoom.Store(c.archiveRoom.Load())
	c.followers.Store(new([]*follower))
	slots.Register(c.observe)
	return c
}

// Archived returns what this node was last told of an archive that has stored a round.
func (c *Part) Archived() Follower {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.archived
}

// follower is what a node keeps for a Follower.
type follower struct {
	id       string
	archive  bool
	names    []string
	services []*service.Service // by names; nil where this node does not run one
	first    []int              // by Service.Index: the number of its first slot, -1 if it is not followed
	slots    []slotTails
	room     *atomic.Int64
	heard    time.Time // its last round; under Part.mu
	idle     *time.Timer

	mu    sync.Mutex // held for one step of a session, without its waits
	last  *session   // the only one that may go on
	seq   uint64
	ended bool
}

type slotTails struct {
	own   atomic.Pointer[tail]
	hints writes // what this node has taken for other nodes' slots

	// follower.mu guards these.
	hintsLost bool     // the follower may lack hints that are not among those
	rereadBy  *session // whose round reads them from the records
}

// tailsOf returns those of v's slot; nil if its service is not followed.
func (f *follower) tailsOf(v *slot.Vnode) *slotTails {
	if first := f.first[v.Service.Index]; first >= 0 {
		return &f.slots[first+int(v.ID.Partition)]
	}
	return nil
}

// tail is the writes of one vnode since some moment.
type tail struct {
	writes
	v      *slot.Vnode
	breaks uint32 // breaksOf(v) when it began
	begun  time.Time

	// follower.mu guards these.
	trusted bool
	floor   uint64 // if trusted, the follower has the log's entries up to this time
}

// intact reports whether t has exactly the writes of its vnode.
func (t *tail) intact() bool { return t.breaks == breaksOf(t.v) && t.whole() }

// writes is a sequence of records. When there is no room for more, it forgets all.
type writes struct {
	mu     sync.Mutex
	pieces [][]byte // items; all but the last are complete
	marked int      // so many pieces were written before the last mark
	broken bool
}

func (w *writes) add(f *follower, all []storage.Write) {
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
	if added > 0 && f.room.Add(-int64(added)) < 0 {
		w.forgetLocked(f, len(w.pieces))
		w.broken = true
	}
}

// mark sets aside what has been written so far, and reports whether that is all.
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
func (w *writes) forgetMarked(f *follower) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetLocked(f, w.marked)
}

// reset drops all pieces. With broken no more are taken.
func (w *writes) reset(f *follower, broken bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetLocked(f, len(w.pieces))
	w.broken = broken
}

func (w *writes) forgetLocked(f *follower, n int) {
	for _, piece := range w.pieces[:n] {
		f.room.Add(int64(cap(piece)))
	}
	w.pieces, w.marked = slices.Delete(w.pieces, 0, n), 0
}

// endTail drops the tail of slot i, if it has one.
func (f *follower) endTail(i int) {
	if t := f.slots[i].own.Swap(nil); t != nil {
		t.reset(f, true)
	}
}

// follow returns the follower that o describes, which it begins if need be. That ends the archive before, or the
// backup that has been silent for the longest time if there are too many.
func (c *Part) follow(o *opening) *follower {
	c.mu.Lock()
	defer c.mu.Unlock()
	archive, room, most := o.Archive != "", &c.backupRoom, maxBackups
	if archive {
		room, most = &c.archiveRoom, 1
	}
	if archive && !o.Stored.IsZero() {
		c.archived = o.Follower
	}
	others := slices.DeleteFunc(slices.Clone(*c.followers.Load()), func(f *follower) bool { return f.archive != archive })
	if i := slices.IndexFunc(others, func(f *follower) bool { return f.id == o.ID }); i >= 0 && slices.Equal(others[i].names, o.Services) {
		others[i].heard = time.Now()
		return others[i]
	} else if i >= 0 {
		c.drop(others[i])
	} else if len(others) == most {
		c.drop(slices.MinFunc(others, func(a, b *follower) int { return a.heard.Compare(b.heard) }))
	}
	f := &follower{
		id: o.ID, archive: archive, names: o.Services, room: room, heard: time.Now(),
		first: slices.Repeat([]int{-1}, len(c.Services)), slots: make([]slotTails, len(o.Services)*o.Partitions),
	}
	for i, name := range o.Services {
		svc := c.Services[wire.ServiceID(name)]
		if f.services = append(f.services, svc); svc != nil {
			f.first[svc.Index] = i * o.Partitions
		}
	}
	f.idle = time.AfterFunc(followerIdle, func() { c.unfollow(func(g *follower) bool { return g == f }) })
	c.followers.Store(new(append(slices.Clone(*c.followers.Load()), f)))
	for _, v := range c.hints.All() { // later ones are noted from their first write
		if s := f.tailsOf(v); s != nil {
			s.hintsLost = archive
		}
	}
	return f
}

// drop ends a follower, and frees its tails. mu is held.
func (c *Part) drop(f *follower) {
	c.followers.Store(new(slices.DeleteFunc(slices.Clone(*c.followers.Load()), func(g *follower) bool { return g == f })))
	f.mu.Lock()
	defer f.mu.Unlock()
	f.idle.Stop()
	f.last, f.ended = nil, true
	for i := range f.slots {
		f.endTail(i)
		f.slots[i].hints.reset(f, true)
	}
}

// unfollow drops the followers that match.
func (c *Part) unfollow(match func(*follower) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range *c.followers.Load() {
		if match(f) {
			c.drop(f)
		}
	}
}

// Close drops all followers.
func (c *Part) Close() { c.unfollow(func(*follower) bool { return true }) }
