package tasks

import (
	"cmp"
	"math"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

const (
	// maxRead is how many records one scan of a step reads.
	maxRead = 4096
	// MaxStarts is how many tasks of a class one step starts.
	MaxStarts = 2 * calls.PerStep
)

// Position is a place in hidden.Tasks.
type Position struct{ Time, ID uint64 }

// End lies behind all tasks.
var End = Position{Time: math.MaxUint64}

func (p Position) before(q Position) bool { return p.Time < q.Time || p.Time == q.Time && p.ID < q.ID }

// Backlog says where the tasks are that a leader has yet to start.
//
// All tasks of a partition are stored in one lane, sorted by due time, but each class has its own concurrency limit. A
// single cursor would stop at the first task of a full class, and block all others. Scanning from the start would read
// the whole backlog in each step, and loading it would take unbounded memory. So the cursor Unseen moves past tasks
// that must wait, and their class remembers in a Line where to resume.
//
// The invariant is that each task which does not run lies at or after Unseen, or is covered by the Line or the Queue of
// its class. Moving a position back is always safe, because a scan skips the tasks that run. So whoever writes a task,
// or is unsure about one, just calls Notice.
type Backlog struct {
	Unseen  Position
	Waiting map[Class]*Line // the classes that have lacked a place
}

// Notice has the tasks from time t on looked at again.
func (b *Backlog) Notice(t uint64) {
	if t <= b.Unseen.Time {
		b.Unseen = Position{Time: t}
	}
}

// First returns a lower bound on the due times of b's tasks; End.Time if there are none.
func (b *Backlog) First() uint64 {
	first := b.Unseen.Time
	for _, line := range b.Waiting {
		first = min(first, line.first())
	}
	return first
}

// Clone returns a copy of b.
func (b *Backlog) Clone() Backlog {
	clone := Backlog{Unseen: b.Unseen}
	for class, line := range b.Waiting {
		clone.setLine(class, line.clone())
	}
	return clone
}

func (b *Backlog) setLine(class Class, line *Line) {
	if b.Waiting == nil {
		b.Waiting = make(map[Class]*Line)
	}
	b.Waiting[class] = line
}

func (b *Backlog) wait(class Class, c *calls.Call) {
	if b.Waiting[class] == nil {
		b.setLine(class, new(Line))
	}
	b.Waiting[class].parts[attemptOf(c)].add(c.Chain.Rank, Position{c.Time, c.ID})
}

// picker is the state of one Pick.
type picker struct {
	*Step
	store calls.Store
	now   uint64

	sampled  bool     // it has looked at a line that no worker serves
	scanning scanning // the present scan; here, so that it needs no allocation
}

// Pick finds the tasks to start. Those not seen yet join the lines first, since they may outrank all that wait.
func (s *Step) Pick(store calls.Store) error {
	p := picker{Step: s, store: store, now: hidden.Time(store.Tx.Now())}
	for i := range s.Outcomes {
		s.Loads.Of(s.ClassOf(&s.Outcomes[i].Task)).outcomes++
	}
	if err := p.pickQueued(); err != nil {
		return err
	}
	if err := p.pickUnseen(); err != nil {
		return err
	}
	for class, line := range s.Backlog.Waiting {
		if err := p.pickWaiting(class, line); err != nil {
			return err
		}
	}
	return nil
}

func (p *picker) pickWaiting(class Class, line *Line) error {
	if class.Remote && !p.Served(class) {
		// Its tasks cannot start, but they may have been cancelled, and its worker may never come. So each step looks at one
		// such line, which the order of the map chooses by chance, and forgets it if it is empty.
		if p.sampled {
			return nil
		}
		p.sampled = true
	}
	for line.has(firstTry) || line.has(retry) {
		goesOn, err := p.pickQuantum(class, line)
		if !goesOn || err != nil {
			return err
		}
	}
	delete(p.Backlog.Waiting, class)
	return nil
}

// pickQuantum starts the tasks of the line's next quantum. It returns false if one lacks a place, or the scan has
// reached maxRead.
func (p *picker) pickQuantum(class Class, line *Line) (goesOn bool, err error) {
	q := line.next(p.Loads.Of(class))
	heads := line.parts[q.attempt].heads
	stop, err := p.scan(heads[q.rank], p.Backlog.Unseen, func(c *calls.Call) bool {
		if Due(c.Time, p.now) > p.now {
			p.Backlog.Notice(c.Time)
			return false
		}
		if c.Chain.Rank != q.rank || attemptOf(c) != q.attempt || p.ClassOf(c) != class {
			return true
		}
		if q.tasks == 0 {
			return false
		}
		started := p.start(c, class)
		if started {
			line.use(&q)
		}
		return started
	})
	if !stop.before(p.Backlog.Unseen) {
		delete(heads, q.rank)
		return true, err
	}
	heads[q.rank] = stop
	return q.tasks == 0, err
}

func (p *picker) pickUnseen() (err error) {
	p.Backlog.Unseen, err = p.scan(p.Backlog.Unseen, End, func(c *calls.Call) bool {
		if Due(c.Time, p.now) > p.now {
			return false
		}
		class := p.ClassOf(c)
		_, waits := p.Backlog.Waiting[class]
		if !waits {
			waits = !p.start(c, class)
		}
		if waits {
			p.Backlog.wait(class, c)
		}
		return true
	})
	return err
}

// start adds c to Start, or to Found if it needs a permit. It returns false if c must wait.
func (p *picker) start(c *calls.Call, class Class) bool {
	if class.Remote && !p.Served(class) {
		return false
	}
	load := p.Loads.Of(class)
	if class.Scope == Cluster {
		return p.find(c, load)
	}
	if !p.mayClaim(c) {
		return false
	}
	placed := p.takePlace(load)
	if placed {
		load.Add(c)
		load.started++
		p.begin(c)
	}
	return placed
}

func (p *picker) mayClaim(c *calls.Call) bool { return !p.MustClaim(c) || p.ClaimBytes < MaxClaimBytes }

func (p *picker) begin(c *calls.Call) {
	if p.MustClaim(c) {
		p.ClaimBytes += ClaimSize(c)
	}
	p.Start = append(p.Start, copyOf(c))
	p.Running[c.Identity()] = c.Time
}

func copyOf(c *calls.Call) calls.Call {
	own := *c
	own.Key, own.Body = calls.CloneBoth(c.Key, c.Body)
	return own
}

// takePlace reports whether another task of a class may start. Outcomes that are not stored yet count against the
// limit, so tasks are not started faster than their results are taken.
func (p *picker) takePlace(load *Load) bool {
	switch {
	case load.Class.Scope == Partition:
		return load.Room() > load.outcomes
	case load.started+load.outcomes >= MaxStarts:
		return false
	case load.Class.Scope == Nowhere:
		return true
	}
	return p.Claim(load.Class)
}

// noteRunning reports whether a try of c runs. If so, it notes where to look for the task after that try.
func (p *picker) noteRunning(c *calls.Call) bool {
	began, runs := p.Running[c.Identity()]
	if !runs && p.Elsewhere[c.Identity()] {
		p.Passed = min(p.Passed, c.Time)
		return true
	}
	if runs && began != c.Time {
		p.Moved = append(p.Moved, Move{c.Identity(), c.Time})
	}
	return runs
}

// scan calls fn with the tasks from from up to to that do not run, until it returns false. It returns the position of
// the first record that it has not passed. fn must copy what it keeps.
func (p *picker) scan(from, to Position, fn func(*calls.Call) bool) (stop Position, err error) {
	if !from.before(to) {
		return from, nil
	}
	s := &p.scanning
	*s = scanning{picker: p, from: from, to: to, fn: fn, stop: End}
	failed := p.store.ScanLane(hidden.Tasks, from.Time, from.ID, s.visit)
	return s.stop, cmp.Or(failed, s.err)
}

// scanning is the state of one picker.scan.
type scanning struct {
	picker   *picker
	from, to Position
	fn       func(*calls.Call) bool

	read int
	call calls.Call // the last that was read
	stop Position
	err  error
}

func (s *scanning) visit(key []byte, r vnodes.Record) (passed bool) {
	at := Position{hidden.CallTime(key), hidden.CallID(key)}
	s.read++
	passed = at.before(s.to) && (s.read <= maxRead || at == s.from)
	if passed && !r.Deleted() {
		passed = s.pass(key, r.Value)
	}
	if !passed {
		s.stop = at
	}
	return passed
}

func (s *scanning) pass(key, value []byte) bool {
	s.call, s.err = calls.Parse(key, value)
	if s.err != nil {
		return false
	}
	runs := s.picker.noteRunning(&s.call)
	return runs || s.fn(&s.call)
}
