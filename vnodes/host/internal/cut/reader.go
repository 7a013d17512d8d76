package cut

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	maxBackups   = 8
	readerIdle   = time.Minute // without a round, after which a node drops a reader's tails
	maxTailBytes = 256 << 20   // for the archive at a node, and as much for all backups; each at most 1/tailShare of the memory
	tailShare    = 16
	pieceBytes   = 64 << 10
)

// Follower describes the reader of a series of rounds. Its name is public, as a field of host.RoundRequest.
type Follower struct {
	ID       string    `json:"id"`                // of the series
	Archive  string    `json:"archive,omitempty"` // the archive's id; empty for a backup
	Services []string  `json:"services"`
	After    string    `json:"after,omitempty"` // the token of the last round that it has stored
	Seq      uint64    `json:"seq,omitempty"`   // how many of its rounds have had records
	Stored   time.Time `json:"stored,omitzero"` // when that round began

	Every time.Duration `json:"every,omitempty"` // between its rounds, if that is long

	Lacks []lack.LeftOut `json:"lacks,omitempty"` // the services that its last stored round has left out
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
	wholeRoom               int64        // of each

	readers atomic.Pointer[[]*reader] // replaced under mu

	mu       sync.Mutex
	archived Follower
}

// New returns the part, which observes the vnodes of slots. Package quiesce must be registered there already.
func New(slots *slot.Table, logs Logs, hints Hints) *Part {
	c := &Part{Env: slots.Env, slots: slots, logs: logs, hints: hints, hold: hold{slots: slots}}
	c.wholeRoom = min(maxTailBytes, memory.Allowed()/tailShare)
	c.archiveRoom.Store(c.wholeRoom)
	c.backupRoom.Store(c.archiveRoom.Load())
	c.readers.Store(new([]*reader))
	slots.Register(c.observe)
	return c
}

// Archived returns what this node was last told of an archive that has stored a round.
func (c *Part) Archived() Follower {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.archived
}

// reader is what a node keeps between the rounds of one backup or archive: a tail of each of its slots. A [Follower]
// describes it.
//
// Nothing of it is on disk, and nobody tells a node reliably that a backup has died. So a reader may be dropped at any
// time, and is after readerIdle without a round. That is safe, because the next round then finds new tails that are not
// trusted, and uses other replicas' tails or reads the records.
type reader struct {
	id       string
	archive  bool
	names    []string
	services []*service.Service // by names; nil where this node does not run one
	first    []int              // by Service.Index: the number of its first slot, -1 if it is not read
	slots    []*slotTails
	room     *atomic.Int64
	heard    time.Time // its last round; under Part.mu
	idle     *time.Timer

	mu    sync.Mutex // held for one step of a session, without its waits
	last  *session   // the only one that may go on
	seq   uint64
	ended bool
}

// slotTails is what a node keeps of one slot for a reader.
type slotTails struct {
	own   atomic.Pointer[tail]
	hints writes  // what this node has taken for other nodes' slots
	gap   hintGap // guarded by reader.mu
}

// hintGap says whether the reader may lack hints that are in no tail. A gap closes only when a round that has read the
// slot's records is stored: until then the reader may still lose what that round has found.
type hintGap struct {
	open     bool
	rereadBy *session // whose round reads the records; nil if none does
}

// affects reports whether the round of s may lack hints.
func (g *hintGap) affects(s *session) bool { return g.open && g.rereadBy != s }

// stored notes that the reader has stored the round of s.
func (g *hintGap) stored(s *session) {
	if g.rereadBy == s {
		g.open = false
	}
	g.rereadBy = nil
}

// tailsOf returns the tails of v's slot; nil if its service is not read.
func (rd *reader) tailsOf(v *slot.Vnode) *slotTails {
	if first := rd.first[v.Service.Index]; first >= 0 {
		return rd.slots[first+int(v.ID.Partition)]
	}
	return nil
}

// endTail drops the tail of slot i, if it has one.
func (rd *reader) endTail(i int) {
	if t := rd.slots[i].own.Swap(nil); t != nil {
		t.reset(rd, true)
	}
}

// readerFor returns the reader that o describes, and creates it if there is none. A node keeps one archive's reader and
// maxBackups others. If there is no room for the new one, the reader of its kind that has had no round for the longest time
// is dropped.
func (c *Part) readerFor(o *opening) *reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	archive := o.Archive != ""
	room := &c.backupRoom
	most := maxBackups
	if archive {
		room = &c.archiveRoom
		most = 1
	}
	if archive && !o.Stored.IsZero() {
		c.archived = o.Follower
	}
	others := slices.DeleteFunc(slices.Clone(*c.readers.Load()), func(rd *reader) bool { return rd.archive != archive })
	i := slices.IndexFunc(others, func(rd *reader) bool { return rd.id == o.ID })
	var before *reader
	switch {
	case i >= 0 && slices.Equal(others[i].names, o.Services):
		others[i].heard = time.Now()
		return others[i]
	case i >= 0: // it reads other services now
		before = others[i]
	case len(others) == most:
		c.drop(slices.MinFunc(others, func(a, b *reader) int { return a.heard.Compare(b.heard) }))
	}
	rd := &reader{
		id: o.ID, archive: archive, names: o.Services, room: room, heard: time.Now(),
		first: slices.Repeat([]int{-1}, len(c.Services)), slots: make([]*slotTails, len(o.Services)*o.Partitions),
	}
	for i := range rd.slots {
		rd.slots[i] = new(slotTails)
	}
	for i, name := range o.Services {
		svc := c.Services[wire.ServiceID(name)]
		rd.services = append(rd.services, svc)
		if svc != nil {
			rd.first[svc.Index] = i * o.Partitions
		}
	}
	rd.idle = time.AfterFunc(readerIdle, func() { c.dropReaders(func(g *reader) bool { return g == rd }) })
	var kept []string
	if before != nil {
		kept = rd.inherit(before, o)
	}
	// One step replaces the reader, so that the tails which both have get each write once.
	c.readers.Store(new(append(c.readersBut(before), rd)))
	if before != nil {
		before.end(kept)
	}
	for _, v := range c.hints.All() { // later ones are noted from their first write
		if s := rd.tailsOf(v); s != nil && !slices.Contains(kept, v.Service.Name) {
			s.gap.open = archive
		}
	}
	return rd
}

// inherit gives rd the tails of the services that before has read too, and returns their names. So a release that adds a
// service does not have the records of all others read again.
func (rd *reader) inherit(before *reader, o *opening) (kept []string) {
	before.mu.Lock()
	defer before.mu.Unlock()
	before.settle(o)
	before.last = nil
	before.ended = true
	q := o.Partitions
	for i, name := range rd.names {
		if j := slices.Index(before.names, name); j >= 0 {
			copy(rd.slots[i*q:], before.slots[j*q:(j+1)*q])
			kept = append(kept, name)
		}
	}
	return kept
}

// settle acts on whether the reader has stored its last round, which o tells. If it has, the writes that were sent are
// dropped. If the reader lacks writes that this node has dropped already, all tails are given up. mu is held.
func (rd *reader) settle(o *opening) {
	switch last := rd.last; {
	case last == nil:
	case last.token == o.After:
		last.stored(o.Lacks)
	case last.flushed, o.Seq < rd.seq: // the reader lacks writes that were dropped
		for i := range rd.slots {
			rd.endTail(i)
			rd.slots[i].gap.open = rd.archive
		}
	}
}

func (c *Part) readersBut(rd *reader) []*reader {
	return slices.DeleteFunc(slices.Clone(*c.readers.Load()), func(g *reader) bool { return g == rd })
}

// drop ends a reader, and frees its tails. mu is held.
func (c *Part) drop(rd *reader) {
	c.readers.Store(new(c.readersBut(rd)))
	rd.end(nil)
}

// end frees the tails of all services but those in kept.
func (rd *reader) end(kept []string) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.idle.Stop()
	rd.last = nil
	rd.ended = true
	for i := range rd.slots {
		if name := rd.names[i*len(rd.names)/len(rd.slots)]; !slices.Contains(kept, name) {
			rd.endTail(i)
			rd.slots[i].hints.reset(rd, true)
		}
	}
}

// dropReaders drops the readers that match.
func (c *Part) dropReaders(match func(*reader) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rd := range *c.readers.Load() {
		if match(rd) {
			c.drop(rd)
		}
	}
}

// Close drops all readers.
func (c *Part) Close() { c.dropReaders(func(*reader) bool { return true }) }
