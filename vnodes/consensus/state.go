package consensus

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// LeaseTime is how long a follower refuses to vote for others after it has heard from its leader.
// The leader relies on that for [SafeLease], which allows for clocks that run at different rates.
// All replicas must agree on it, so it follows no measurement. A read that finds no lease takes a round trip.
const (
	LeaseTime = 600 * time.Millisecond
	SafeLease = LeaseTime - 30*time.Millisecond
)

// None is the index of no member.
const None = -1

// Config says who the members of a group are.
type Config struct {
	Gen uint64
	// Forced is the latest gen whose majorities may not intersect those before it. Until a leader has
	// been ready in that gen or a later one, elections need all voters, or a majority of the former ones too.
	Forced uint64
	// Members are in order of preference for leadership. Those that are catching up are learners,
	// which do not count in any majority; they come last.
	Members []ring.Replica
	// Shrinking means that the next gen may keep no majority of these members. A leader then commits only
	// what it has saved itself.
	Shrinking bool
}

// Voters is the number of members that are not learners.
func (c *Config) Voters() int {
	n := len(c.Members)
	for n > 0 && c.Members[n-1].CatchingUp {
		n--
	}
	return n
}

// Index is the position of node among the members, or None.
func (c *Config) Index(node ring.NodeID) int {
	return slices.IndexFunc(c.Members, func(m ring.Replica) bool { return m.Node == node })
}

// Memory says whether a replica remembers what it has promised and acknowledged.
type Memory uint8

const (
	// Intact is the normal case.
	Intact Memory = iota
	// Lost means that the state is gone. The replica takes no part until all other members have told
	// it their terms. It then moves to a higher term, which it cannot have seen before.
	Lost
	// Recovering follows Lost, until the replica has a leader's log. Its vote counts only in an
	// election in which all voters agree.
	Recovering
)

// HardState is what a replica stores besides entries.
type HardState struct {
	Term    uint64      `json:"term"`
	Vote    ring.NodeID `json:"vote,omitempty"` // the leader of Term once that is known
	Gen     uint64      `json:"gen"`            // the replica never acts in an older one
	Settled uint64      `json:"settled"`        // the latest gen in which a leader is known to have been ready
	Memory  Memory      `json:"memory,omitempty"`
}

// Mark identifies an entry.
type Mark struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Time  uint64 `json:"time"`
}

// Entry is one element of the log. A leader begins each term and gen with one that has no Data.
type Entry struct {
	Term uint64 `json:"term"`
	Time uint64 `json:"time"` // chosen by the proposer; never less than that of the entry before
	Data []byte `json:"data,omitempty"`
}

// State is all that a replica needs after a restart.
type State struct {
	HardState
	Applied Mark    `json:"applied"`           // the records hold the entries up to this one
	Entries []Entry `json:"entries,omitempty"` // those after Applied

	// Former is the most voters that the group has had since this replica, as a voter, last knew of a ready
	// leader; 0 if it has known of none. It moves with the replica, but need not survive a restart.
	Former int `json:"former,omitempty"`
}

// Save is an atomic change of the stored State. Saves must become durable in order.
type Save struct {
	HardState
	Applied Mark
	From    uint64 // Entries replace all stored entries from this index on
	Entries []Entry
	All     []Entry // those after Applied; they end with Entries
}

// Receipt identifies a Save to [Replica.Saved].
type Receipt struct{ term, gen, last uint64 }

// Receipt returns the receipt of s.
func (s *Save) Receipt() Receipt { return Receipt{s.Term, s.Gen, s.From + uint64(len(s.Entries)) - 1} }

// Fitness says how suitable a replica is as a leader. It affects only [Replica.Successor].
type Fitness uint8

// The degrees of fitness.
const (
	Unfit Fitness = iota
	Reluctant
	Fit
)

// entryOverhead is about what an entry costs besides its data, in memory and in a request.
const entryOverhead = 48

// Size is about the number of bytes that entries take.
func Size(entries []Entry) (n int) {
	for i := range entries {
		n += entryOverhead + len(entries[i].Data)
	}
	return n
}

// log holds the newest entries. An element never changes once it is appended, so slices of it stay
// valid.
type log struct {
	base    Mark // of the entry before the first
	entries []Entry
	size    int
}

func (l *log) last() uint64 { return l.base.Index + uint64(len(l.entries)) }

// mark identifies the entry at index, which is from base to last.
func (l *log) mark(index uint64) Mark {
	if index == l.base.Index {
		return l.base
	}
	e := &l.entries[index-l.base.Index-1]
	return Mark{index, e.Term, e.Time}
}

// has reports whether the entry at index is known to be of term.
func (l *log) has(index, term uint64) bool {
	return index >= l.base.Index && index <= l.last() && l.mark(index).Term == term
}

// after returns the entries after index, which is from base to last.
func (l *log) after(index uint64) []Entry { return l.entries[index-l.base.Index:] }

func (l *log) append(entries ...Entry) {
	if len(l.entries) == cap(l.entries) {
		l.entries = slices.Grow(l.entries, 32)
	}
	l.entries = append(l.entries, entries...)
	l.size += Size(entries)
}

// truncate drops the entries after index.
func (l *log) truncate(index uint64) {
	if index < l.last() {
		l.size -= Size(l.after(index))
		l.entries = slices.Clip(l.entries[:index-l.base.Index])
	}
}

// dropFirst drops the oldest entry.
func (l *log) dropFirst() {
	l.base = l.mark(l.base.Index + 1)
	l.size -= Size(l.entries[:1])
	l.entries = l.entries[1:]
	if len(l.entries) == 0 {
		l.entries = nil
	}
}
