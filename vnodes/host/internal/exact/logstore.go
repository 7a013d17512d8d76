package exact

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// All groups of a node keep their consensus.State in one store, env.ConsensusLog:
//
//	service u32 | partition u16             term, gen, settled, applied index, term, time: u64 | memory u8 | vote
//	service u32 | partition u16 | cell u32  an entry's data; its time, index and term are the stamp
//
// A group's cells form a ring buffer: each is reused once its entry is applied, so the store stays small.
const (
	groupKeySize = 6
	cellKeySize  = groupKeySize + 4
	headerSize   = 6*8 + 1
	leastCells   = 16
)

// logStore makes the state of all groups of a node durable: their terms, votes and entries that are not applied yet. With
// memory storage it stores nothing.
//
// A log file for each group would need a sync for each partition. So all groups write to one store, whose writes go through
// the node's commit log and share its syncs. An entry is needed here only until it is applied, which usually takes a
// fraction of a second. If entries were stored under their indexes, each would be inserted and deleted again, and the store
// would fill with tombstones. Instead each group overwrites a small ring of cells (see the layout above). The store is
// storage.Mirrored, so a flush writes only what the cells hold at that moment, and most entries never reach its file.
//
// A replica that has forgotten a vote or an entry must not act as a new one, or it could help elect a second leader, or
// one that lacks a committed write. So the node's journal, a separate file, notes that the store exists. If it is then
// missing or damaged, every group begins in the state consensus.Lost, and recovers from the other replicas.
type logStore struct {
	*env.Env
	lost bool // an earlier store was lost, so a group without state may have had some; see journal.LogLostKey

	inUse atomic.Bool // MarkInUse has succeeded

	mu     sync.Mutex // guards the fields below, and is held while appending to the store
	store  storage.Store
	writer *storage.Mirrored // wraps store; all writes go through it
	made   bool              // the journal has noted that the store exists; see journal.LogMadeKey
	groups map[service.VnodeID]*storedLog
	writes []storage.Write // a buffer for the records of one save
	keys   []byte          // a buffer for the keys and headers to which those records point
}

// storedLog is what the store holds of one group.
type storedLog struct {
	id      service.VnodeID
	hard    consensus.HardState
	applied consensus.Mark
	entries []consensus.Entry // the entries after the applied one
	origin  uint64            // the entry with index i is in cell (i - origin) mod cells
	cells   uint32            // the size of the ring buffer; a power of two
	used    uint32            // all cells with this number or a higher one are empty
	rewrite bool              // the store may differ from these fields, so the next save writes all cells

	changed bool   // the group's state has changed since the last flush
	touched uint32 // the highest value of used since the last flush, which must also rewrite emptied cells

	start   *journal.LogState // the state with which the group will start; nil once it has started
	stopped time.Time         // when start was last in use, as on the node that it came from; zero if before this node's start
}

// lostState is the state of a replica that has lost its log or its records.
func lostState() *journal.LogState {
	return &journal.LogState{State: consensus.State{HardState: consensus.HardState{Memory: consensus.Lost}}}
}

func openLogStore(e *env.Env) (*logStore, error) {
	ls := &logStore{Env: e, groups: make(map[service.VnodeID]*storedLog)}
	if e.Config.Memory {
		ls.lost = !e.Config.Fresh
		return ls, nil
	}
	_, ls.made = e.Journal.Get(journal.LogMadeKey)
	err := ls.load()
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && !ls.made:
		err = nil
	case missing, errors.Is(err, storage.ErrCorrupt):
		e.Log.Error("the consensus log is lost; exact partitions recover it from all other replicas", "file", ls.ConsensusFile(), "err", err)
		err = ls.discard(missing)
	}
	if err != nil {
		return nil, fmt.Errorf("open the consensus log: %w", errors.Join(err, ls.close()))
	}
	_, ls.lost = e.Journal.Get(journal.LogLostKey)
	ls.takeOver()
	return ls, nil
}

// discard deletes a store that is damaged, or what is left of a missing one.
func (ls *logStore) discard(missing bool) error {
	clear(ls.groups)
	if !missing { // the Env has judged a missing one when it opened the disk
		if err := ls.NoteDamagedLog(); err != nil {
			return err
		}
	}
	if err := ls.Journal.Set(journal.LogLostKey, []byte{}); err != nil {
		return err
	}
	if st := ls.store; st != nil {
		ls.store = nil
		return st.Drop()
	}
	return ls.Storage.Remove(ls.ConsensusFile())
}

func (ls *logStore) load() (err error) {
	if ls.store, err = ls.Storage.Open(ls.ConsensusIdentity(), ls.ConsensusFile()); err != nil {
		return err
	}
	// Verify the whole file first. The scan below does not read records that newer writes in the commit log replace,
	// yet damage in one of those would fail every flush.
	if damage, err := ls.Disk.Verify(ls.ConsensusFile()); damage != nil || err != nil {
		return errors.Join(damage, err)
	}
	entries := make(map[*storedLog]map[uint64]consensus.Entry)
	err = ls.store.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		s := ls.of(service.VnodeID{Service: binary.BigEndian.Uint32(key), Partition: ring.Partition(binary.BigEndian.Uint16(key[4:]))})
		switch {
		case len(key) == groupKeySize: // a group's header, which sorts before its cells
			s.parseHeader(r.Value)
			entries[s] = make(map[uint64]consensus.Entry)
		case !r.Deleted():
			s.used = binary.BigEndian.Uint32(key[groupKeySize:]) + 1
			if r.Stamp.Node > s.applied.Index && entries[s] != nil {
				entries[s][r.Stamp.Node] = consensus.Entry{Term: r.Stamp.ID, Time: r.Stamp.Time, Data: bytes.Clone(r.Value)}
			}
		}
		return true
	})
	for _, s := range ls.groups {
		s.start = &journal.LogState{State: consensus.State{HardState: s.hard, Applied: s.applied}, Calls: journal.Calls{Since: s.applied.Time}}
		for i := range uint64(len(entries[s])) {
			s.start.Entries = append(s.start.Entries, entries[s][s.applied.Index+1+i])
		}
		if entries[s] == nil || slices.ContainsFunc(s.start.Entries, func(e consensus.Entry) bool { return e.Term == 0 }) {
			return errors.Join(err, fmt.Errorf("records are missing: %w", storage.ErrCorrupt))
		}
	}
	return err
}

func (s *storedLog) numbers() [6]*uint64 {
	return [...]*uint64{&s.hard.Term, &s.hard.Gen, &s.hard.Settled, &s.applied.Index, &s.applied.Term, &s.applied.Time}
}

func (s *storedLog) appendHeader(b []byte) []byte {
	for _, n := range s.numbers() {
		b = binary.BigEndian.AppendUint64(b, *n)
	}
	return append(append(b, byte(s.hard.Memory)), s.hard.Vote...)
}

func (s *storedLog) parseHeader(b []byte) {
	for i, n := range s.numbers() {
		*n = binary.BigEndian.Uint64(b[8*i:])
	}
	s.hard.Memory = consensus.Memory(b[headerSize-1])
	s.hard.Vote = ring.NodeID(b[headerSize:])
}

// of returns the group's record, making it if there is none. mu is held.
func (ls *logStore) of(id service.VnodeID) *storedLog {
	s := ls.groups[id]
	if s == nil {
		s = &storedLog{id: id, rewrite: true}
		ls.groups[id] = s
	}
	return s
}

// has reports whether there is state for the slot.
func (ls *logStore) has(id service.VnodeID) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.groups[id] != nil
}

// unfinished reports whether the slot's group has not begun, and has entries to apply or lost state
// to recover.
func (ls *logStore) unfinished(svc *service.Service, p ring.Partition) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	s := ls.groups[svc.Slot(p)]
	if s == nil {
		return ls.lost && UsesLog(ls.Env, svc)
	}
	return s.start != nil && (len(s.start.Entries) > 0 || s.start.Memory != consensus.Intact)
}

// take is called when a slot's group starts. It returns the slot's stored log, the group's initial state, and when that
// state was last in use.
func (ls *logStore) take(id service.VnodeID) (_ *storedLog, _ *journal.LogState, stopped time.Time) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.groups[id] == nil && !ls.lost {
		ls.of(id).start = new(journal.LogState)
	}
	s := ls.of(id)
	start := cmp.Or(s.start, lostState())
	stopped = s.stopped
	s.start = nil
	s.stopped = time.Time{}
	s.rewrite = true
	return s, start, stopped
}

// replace durably sets the state of a slot whose vnode is not running.
func (ls *logStore) replace(svc *service.Service, p ring.Partition, state *journal.LogState, stopped time.Time) error {
	id := svc.Slot(p)
	if !ls.has(id) && state.Term == 0 && state.Applied.Time == 0 && (!UsesLog(ls.Env, svc) || ls.lost == (state.Memory == consensus.Lost)) {
		return nil // a group without stored state starts in just this state
	}
	done := make(chan error, 1)
	ls.mu.Lock()
	s := ls.of(id)
	ls.mu.Unlock()
	save := consensus.Save{HardState: state.HardState, Applied: state.Applied, All: state.Entries}
	err := ls.save(s, &save, true, func(err error) { done <- err })
	if err == nil {
		err = <-done
	}
	if err != nil {
		return fmt.Errorf("write the consensus log: %w", err)
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	s.start = state
	s.stopped = stopped
	return nil
}

// save writes a group's change. If it returns nil, done is called when that and all earlier ones
// are durable. With whole, it writes all entries and empties the other cells.
func (ls *logStore) save(s *storedLog, change *consensus.Save, whole bool, done func(error)) error {
	if ls.Config.Memory {
		done(nil)
		return nil
	}
	var err error
	if !ls.inUse.Load() {
		err = ls.markInUseFor(change) // without mu, which a flush needs
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	used := s.used
	ls.encode(s, change, whole || s.rewrite || change.Applied.Index < s.applied.Index || len(change.All) > int(s.cells))
	if err == nil {
		err = ls.create()
	}
	if err == nil {
		err = ls.writer.Append(ls.writes, done)
	}
	s.rewrite = err != nil
	if s.rewrite {
		s.used = max(s.used, used) // the write has failed, so the cells of both the old and the new state may be in use
	}
	clear(ls.writes)
	return err
}

// markInUseFor calls MarkInUse if change has a write.
func (ls *logStore) markInUseFor(change *consensus.Save) error {
	if !slices.ContainsFunc(change.All, func(e consensus.Entry) bool { return len(e.Data) > 0 }) {
		return nil
	}
	if err := ls.MarkInUse(); err != nil {
		return err
	}
	ls.inUse.Store(true)
	return nil
}

// encode applies change to s, and sets ls.writes to the records that do the same to the store.
func (ls *logStore) encode(s *storedLog, change *consensus.Save, whole bool) {
	ls.writes = ls.writes[:0]
	ls.keys = ls.keys[:0]
	from, before := change.From, s.last()
	changed := whole || s.hard != change.HardState || s.applied != change.Applied
	s.hard = change.HardState
	s.applied = change.Applied
	s.entries = change.All
	if len(s.entries) == 0 {
		s.entries = nil // lets the array with the applied entries be collected
	}
	s.changed = true
	s.touched = max(s.touched, s.used)
	if changed {
		ls.addHeader(s)
	}
	if whole {
		for cell := uint32(len(s.entries)); cell < s.used; cell++ {
			ls.add(s.id, cellKeySize, cell, emptyCell)
		}
		from = s.applied.Index + 1
		before = 0
		s.origin = from
		s.used = 0
		s.cells = max(leastCells, uint32(2)<<bits.Len(uint(len(s.entries))))
	}
	for index := from; index <= max(s.last(), before); index++ { // also empties the cells of truncated entries
		cell := uint32(index-s.origin) & (s.cells - 1)
		s.used = max(s.used, cell+1)
		ls.add(s.id, cellKeySize, cell, s.record(index))
	}
}

func (s *storedLog) last() uint64 { return s.applied.Index + uint64(len(s.entries)) }

// record returns what the cell of an unapplied index holds: its entry, or a tombstone if the log is shorter.
func (s *storedLog) record(index uint64) vnodes.Record {
	if index > s.last() {
		return emptyCell
	}
	e := &s.entries[index-s.applied.Index-1]
	return vnodes.Record{Stamp: vnodes.Stamp{Time: e.Time, Node: index, ID: e.Term}, Value: e.Data}
}

var emptyCell = vnodes.Record{Flags: vnodes.FlagTombstone}

func (ls *logStore) addHeader(s *storedLog) {
	at := len(ls.keys)
	ls.keys = s.appendHeader(ls.keys)
	ls.add(s.id, groupKeySize, 0, vnodes.Record{Value: ls.keys[at:]})
}

// add appends a group's header or cell to ls.writes.
func (ls *logStore) add(id service.VnodeID, keySize int, cell uint32, r vnodes.Record) {
	var key [cellKeySize]byte
	binary.BigEndian.PutUint32(key[0:], id.Service)
	binary.BigEndian.PutUint16(key[4:], uint16(id.Partition))
	binary.BigEndian.PutUint32(key[groupKeySize:], cell)
	at := len(ls.keys)
	ls.keys = append(ls.keys, key[:]...)
	ls.writes = append(ls.writes, storage.Write{Key: ls.keys[at : at+keySize], Record: r})
}

// mirror implements storage.Mirror. At each flush it passes take the present header and cells of every group that has
// changed, built from memory.
func (ls *logStore) mirror(take func([]storage.Write)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.writes = nil
	ls.keys = nil
	for id, s := range ls.groups {
		if !s.changed {
			continue
		}
		ls.addHeader(s)
		first := s.applied.Index + 1
		for cell := range max(s.touched, s.used) {
			r := emptyCell
			if cell < s.cells {
				r = s.record(first + uint64((cell-uint32(first-s.origin))&(s.cells-1)))
			}
			ls.add(id, cellKeySize, cell, r)
		}
		s.changed = false
		s.touched = 0
	}
	take(ls.writes)
	ls.writes = nil
	ls.keys = nil
}

// create makes the store at its first use. mu is held.
func (ls *logStore) create() (err error) {
	if ls.store == nil {
		ls.store, err = ls.CreateConsensusLog()
	}
	ls.takeOver()
	if err == nil && !ls.made {
		err = ls.Journal.Set(journal.LogMadeKey, []byte{})
		ls.made = err == nil
	}
	return err
}

// takeOver wraps the store in a storage.Mirrored, through which all further writes go. It does nothing while there is no
// store.
func (ls *logStore) takeOver() {
	if ls.store != nil && ls.writer == nil {
		ls.writer = new(storage.NewMirrored(ls.store, ls.mirror))
	}
}

func (ls *logStore) close() error {
	if ls.store == nil {
		return nil
	}
	return ls.store.Close()
}
