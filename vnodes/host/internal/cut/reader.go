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
	maxBackups = 8
	readerIdle = time.Minute // after this long without a round, a node drops the writes that it keeps for a reader
	// maxTailBytes limits the writes that a node keeps in memory for the archive. All backups together get as much
	// again. Each of the two budgets is also at most 1/tailShare of the memory.
	maxTailBytes = 256 << 20
	tailShare    = 16
	pieceBytes   = 64 << 10
)

// Follower describes a reader: a backup or an archiver, which collects the cluster's new writes in a series of rounds.
// It has nothing to do with Raft's followers, but the name is public, as a field of host.RoundRequest.
type Follower struct {
	ID       string    `json:"id"`                // identifies the series of rounds
	Archive  string    `json:"archive,omitempty"` // the archive's id; empty for a backup
	Services []string  `json:"services"`
	After    string    `json:"after,omitempty"` // the token of the last round that the reader has stored
	Seq      uint64    `json:"seq,omitempty"`   // how many of the reader's rounds have had records
	Stored   time.Time `json:"stored,omitzero"` // when the last stored round began

	Every time.Duration `json:"every,omitempty"` // the interval between the reader's rounds; 0 unless it is long

	Lacks []lack.LeftOut `json:"lacks,omitempty"` // the services that its last stored round has left out
}

// Logs is what rounds need of the replicated logs.
type Logs interface {
	Progress(*slot.Vnode) slot.LogProgress
	// Hurry makes v apply its committed entries now. If tell is set and v leads, it also sends its commit index to the
	// followers.
	Hurry(v *slot.Vnode, tell bool)
}

// Hints is what rounds need of hinted handoff, which holds writes for replicas that are down.
type Hints interface {
	CheckPause()
	All() []*slot.Vnode
	Counted(holder ring.NodeID, svc *service.Service, p ring.Partition) bool
}

// Part is the part of a host that serves backups and the archive. It keeps each replica's recent writes in memory, as
// tails, and runs the rounds that collect them.
type Part struct {
	*env.Env
	slots *slot.Table
	logs  Logs
	hints Hints
	hold  hold

	archiveRoom, backupRoom atomic.Int64 // the bytes that are left for the archive's tails, and for the backups'
	wholeRoom               int64        // the full size of each of those two budgets

	readers atomic.Pointer[[]*reader] // copy-on-write: read without a lock, and replaced under mu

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

// Archived returns the archiver's progress, as it was last announced to this node. It is zero until an archiver has
// announced a stored round.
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
	services []*service.Service // in the order of names; nil for a service that this node does not run
	first    []int              // by Service.Index: where the service begins in slots; -1 if it is not read
	slots    []*slotTails
	room     *atomic.Int64
	heard    time.Time // when the reader's last round began; Part.mu guards it
	idle     *time.Timer

	mu    sync.Mutex // held while a session handles one request, but not while it waits
	last  *session   // the newest session; requests of older ones fail
	seq   uint64
	ended bool
}

// slotTails is the recent writes to one partition of one service that a node keeps for a reader.
type slotTails struct {
	own   atomic.Pointer[tail]
	hints writes  // the writes that this node has accepted on behalf of replicas that were down
	gap   hintGap // guarded by reader.mu
}

// hintGap says whether this node may hold hints that are missing from slotTails.hints, and that the reader must
// therefore find by scanning the partition. The gap closes only when a round with such a scan has been stored, since a
// failed round loses what it has found.
type hintGap struct {
	open     bool
	rereadBy *session // the session whose round scans the partition; nil if none does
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
	case i >= 0: // the same reader, with a different list of services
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
	// Swap the old reader for the new one atomically. They share tails, which would get a write twice if both were
	// listed, and miss it if neither was.
	c.readers.Store(new(append(c.readersBut(before), rd)))
	if before != nil {
		before.end(kept)
	}
	for _, v := range c.hints.All() { // hints from before the reader are in no tail; later ones will be
		if s := rd.tailsOf(v); s != nil && !slices.Contains(kept, v.Service.Name) {
			s.gap.open = archive
		}
	}
	return rd
}

// inherit takes over from the reader before the tails of the services that both read, and returns their names. So a
// deploy that adds a service does not force a scan of all the others.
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

// settle concludes the previous round when the round o opens. If the reader has stored that round, the node drops the
// writes that it sent in it. If the reader lacks writes that this node has dropped already, all tails are given up. mu
// is held.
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
