package roster

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"
)

// The header of a run is this entry of its key's map, in the bucket with the empty name.
const (
	HeaderMap = "workflow.header"
	HeaderKey = "header"
)

// RunMap is the map that a key has if it has a run. Its check replays the run; see typed.Map.Check.
const RunMap = "workflow"

// The states of a run that is open, and not held.
const (
	Running = "running"
	Undoing = "undoing"
)

// Completed is the state whose runs are only counted, apart from the newest.
const Completed = "completed"

// Head is what a roster needs of a header. The slices may point into that.
type Head struct {
	Workflow, State []byte // empty if the header does not parse
	Started         int64
	Traits
}

// Traits say whether a run may need attention.
type Traits struct {
	Busy    bool // it may be overdue, or have a batch that is retrying; only its records tell
	HasTask bool // it waits for a task, which may be retrying
	Failure Failure
}

// Failure says how a run has failed.
type Failure uint8

// The failures.
const (
	UnknownFailure Failure = iota // it has not failed, or only its records tell how
	Unexpected
	Refusal // a business refusal
)

// Parser reads a header. It runs none of an author's code.
type Parser func(header []byte) Head

// Declarer is a vnode that may have runs.
type Declarer interface {
	// RunParser returns nil unless it has workflows.
	RunParser() Parser
}

// Class is the runs whose Heads agree in these fields.
type Class struct {
	Workflow, State string
	Traits
}

// Position orders runs: by rank, then the newest first, and then by key.
type Position struct {
	Rank    int // see Query.Rank; 0 within a class
	Started int64
	Key     string
}

func (p Position) compare(q Position) int {
	if p.Rank != q.Rank {
		return cmp.Compare(p.Rank, q.Rank)
	}
	if p.Started != q.Started {
		return cmp.Compare(q.Started, p.Started)
	}
	return strings.Compare(p.Key, q.Key)
}

// Limits bound what a roster costs.
type Limits struct {
	Bytes     int // of the listed runs
	Completed int // how many of those it lists for each workflow

	// Lookups is how many earlier headers it reads after the last query for counts. It needs one to count a write of a key
	// that it does not list, and on a follower that may be a read of the disk. So it stops counting if nobody looks.
	Lookups int
}

// bytesPerRun is about what a listed run takes besides its key.
const bytesPerRun = 112

// Roster is the runs of one replica. It is for one goroutine at a time.
type Roster struct {
	limits  Limits
	groups  map[Class]*group
	listed  map[string]*run
	bytes   int
	trimmed bool // some runs have been left unlisted
	lookups int  // needed since the last query for counts
}

// group is the runs of a class. All listed ones come before all others.
type group struct {
	runs      runHeap
	unlisted  int      // may be too high unless Roster.counts
	boundary  Position // no unlisted run comes before it
	trimmedTo int      // len(runs) after the last trim
}

type run struct {
	Position
	group *group
	index int // in group.runs
}

// New returns a roster without runs.
func New(limits Limits) *Roster {
	return &Roster{limits: limits, groups: make(map[Class]*group), listed: make(map[string]*run)}
}

// counts reports whether the numbers of unlisted runs are right.
func (r *Roster) counts() bool { return r.lookups <= r.limits.Lookups }

func (r *Roster) groupOf(h Head) *group {
	g := r.groups[Class{string(h.Workflow), string(h.State), h.Traits}]
	if g == nil {
		g = new(group)
		r.groups[Class{string(h.Workflow), string(h.State), h.Traits}] = g
	}
	return g
}

// Lists reports whether the run of a key is listed with that Head, so that such a write changes nothing.
func (r *Roster) Lists(key []byte, h Head) bool {
	listed := r.listed[string(key)]
	return listed != nil && listed.Started == h.Started && listed.group == r.groupOf(h)
}

// Add notes the run of a key that has none in the roster.
func (r *Roster) Add(key []byte, h Head) {
	g := r.groupOf(h)
	at := Position{Started: h.Started, Key: string(key)}
	if g.unlisted > 0 && at.compare(g.boundary) >= 0 {
		g.unlisted++
		return
	}
	added := &run{Position: at, group: g}
	heap.Push(&g.runs, added)
	r.listed[at.Key] = added
	r.bytes += bytesPerRun + len(key)
	if string(h.State) == Completed && len(g.runs) > r.limits.Completed {
		r.trim(g)
	}
	for r.bytes > r.limits.Bytes {
		r.trim(r.largest())
	}
}

// Remove forgets the run of a key, if it has one. stored reads the header that the roster was last told of.
func (r *Roster) Remove(key []byte, stored func() (_ Head, found bool)) {
	if listed := r.listed[string(key)]; listed != nil {
		r.unlist(listed)
		return
	}
	if !r.trimmed || !r.counts() {
		return
	}
	r.lookups++
	if h, found := stored(); found {
		r.groupOf(h).unlisted--
	}
}

func (r *Roster) unlist(gone *run) {
	heap.Remove(&gone.group.runs, gone.index)
	delete(r.listed, gone.Key)
	r.bytes -= bytesPerRun + len(gone.Key)
}

func (r *Roster) largest() (largest *group) {
	for _, g := range r.groups {
		if largest == nil || len(g.runs) > len(largest.runs) {
			largest = g
		}
	}
	return largest
}

// trim stops listing the older half of a group.
func (r *Roster) trim(g *group) {
	sorted := slices.Clone(g.runs)
	slices.SortFunc(sorted, func(a, b *run) int { return a.compare(b.Position) })
	g.trimmedTo = len(sorted) / 2
	g.boundary = sorted[g.trimmedTo].Position
	for _, older := range sorted[g.trimmedTo:] {
		r.unlist(older)
		g.unlisted++
	}
	r.trimmed = true
}
