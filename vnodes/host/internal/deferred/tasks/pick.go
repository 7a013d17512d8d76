package tasks

import (
	"bytes"
	"cmp"
	"math"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

const (
	// maxRead is how many records one scan of a step reads.
	maxRead = 4096
	// maxStarts is how many tasks of a class one step starts.
	maxStarts = 2 * calls.PerStep
)

// Class is the tasks that wait for the same places: those of one declaration with AtOnce, or one of the two below.
type Class struct {
	Name   string
	AtOnce int
}

var (
	// Shared is the tasks without AtOnce, which share the places of their partition.
	Shared = Class{}
	// Canceled tasks need no place.
	Canceled = Class{Name: "canceled"}
)

// Position is a place in hidden.Tasks.
type Position struct{ Time, ID uint64 }

// End lies behind all tasks.
var End = Position{Time: math.MaxUint64}

func (p Position) before(q Position) bool { return p.Time < q.Time || p.Time == q.Time && p.ID < q.ID }

// Backlog says where the tasks are that a leader has yet to start. Each lies at or after Unseen, or is in the
// Line of its class. So all classes share one stored lane, and none waits for another.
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

// First is a time that no task of b is before; End.Time if there is none.
func (b *Backlog) First() uint64 {
	first := b.Unseen.Time
	for _, line := range b.Waiting {
		_, p := line.oldest()
		first = min(first, p.Time)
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
		b.setLine(class, &Line{heads: make(map[uint8]Position)})
	}
	b.Waiting[class].add(c.Chain.Rank, Position{c.Time, c.ID})
}

// picker is the state of one Pick.
type picker struct {
	*Step
	store   calls.Store
	now     uint64
	started map[Class]int
}

// Pick finds the tasks to start. Those not seen yet join the lines first, since they may outrank all that wait.
func (s *Step) Pick(store calls.Store) error {
	p := picker{Step: s, store: store, now: hidden.Time(store.Tx.Now()), started: make(map[Class]int)}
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
	for len(line.heads) > 0 {
		goesOn, err := p.pickTurn(class, line)
		if !goesOn || err != nil {
			return err
		}
	}
	delete(p.Backlog.Waiting, class)
	return nil
}

// pickTurn starts the tasks whose turn it is. It returns false if one lacks a place, or the scan has read enough.
func (p *picker) pickTurn(class Class, line *Line) (goesOn bool, err error) {
	t := line.next()
	stop, err := p.scan(line.heads[t.rank], p.Backlog.Unseen, func(c *calls.Call) bool {
		if Due(c.Time, p.now) > p.now {
			p.Backlog.Notice(c.Time)
			return false
		}
		if c.Chain.Rank != t.rank || p.ClassOf(c) != class {
			return true
		}
		if t.tasks == 0 {
			return false
		}
		started := p.start(c, class)
		if started {
			line.use(&t)
		}
		return started
	})
	if !stop.before(p.Backlog.Unseen) {
		delete(line.heads, t.rank)
		return true, err
	}
	line.heads[t.rank] = stop
	return t.tasks == 0, err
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

// start adds c to Start. It returns false if c must wait for a place.
func (p *picker) start(c *calls.Call, class Class) bool {
	if p.MustClaim(c) && p.ClaimBytes >= MaxClaimBytes {
		return false
	}
	placed := p.takePlace(class)
	if !placed {
		return false
	}
	if p.MustClaim(c) {
		p.ClaimBytes += ClaimSize(c)
	}
	c.Key = bytes.Clone(c.Key)
	c.Body = bytes.Clone(c.Body)
	p.Start = append(p.Start, *c)
	p.Running[c.Identity()] = c.Time
	p.started[class]++
	return true
}

// takePlace reports whether another task of a class may start. Outcomes that are left take room away, so tasks are not
// started faster than their results are taken.
func (p *picker) takePlace(class Class) bool {
	used := p.started[class] + len(p.Outcomes)
	switch {
	case class == Shared:
		return p.started[class]+p.sharedOutcomes() < p.Room
	case used >= maxStarts:
		return false
	case class == Canceled:
		return true
	}
	return p.Claim(class)
}

func (p *picker) sharedOutcomes() (n int) {
	for i := range p.Outcomes {
		if p.ClassOf(&p.Outcomes[i].Task) == Shared {
			n++
		}
	}
	return n
}

// scan calls fn with the tasks from from up to to that do not run, until it returns false. It returns the position of
// the first record that it has not passed. fn must copy what it keeps.
func (p *picker) scan(from, to Position, fn func(*calls.Call) bool) (stop Position, err error) {
	if !from.before(to) {
		return from, nil
	}
	stop = End
	read := 0
	var c calls.Call
	pass := func(key, value []byte) bool {
		c, err = calls.Parse(key, value)
		if err != nil {
			return false
		}
		began, runs := p.Running[c.Identity()]
		if !runs && p.Elsewhere[c.Identity()] {
			p.Passed = min(p.Passed, c.Time)
			return true
		}
		if !runs {
			return fn(&c)
		}
		if began != c.Time {
			p.Moved = append(p.Moved, Move{c.Identity(), c.Time})
		}
		return true
	}
	failed := p.store.ScanLane(hidden.Tasks, from.Time, from.ID, func(key []byte, r vnodes.Record) bool {
		at := Position{hidden.CallTime(key), hidden.CallID(key)}
		read++
		passed := at.before(to) && (read <= maxRead || at == from)
		if passed && !r.Deleted() {
			passed = pass(key, r.Value)
		}
		if !passed {
			stop = at
		}
		return passed
	})
	return stop, cmp.Or(failed, err)
}
