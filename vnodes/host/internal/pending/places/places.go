// Package places limits how many tasks of a class run at once on a node, and shares that limit round-robin between the
// node's partitions. A place is one unit of the limit. The package does no I/O and starts no goroutine.
package places

import (
	"slices"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// Pool is a semaphore for each class of a service's tasks on one node.
//
// A partition picks tasks inside a command, so blocking on an ordinary semaphore would stop all its keys. Merely trying
// to acquire would starve others: the partition whose task has just ended is the first to ask again. So a partition
// that finds no place gets in line, and goes on. A freed place is kept for the first in line, which is woken to collect
// it. The invariants are:
//   - Each of a class's AtOnce places is free, kept for a partition, or taken. None is free while a partition is in
//     line.
//   - At most one place of a class is kept for a partition, so one that is slow to collect it wastes no more.
//   - A step takes places through a Claim, which returns them all if the step fails.
//
// The zero value is ready.
type Pool struct {
	mu      sync.Mutex // also guards the Claims
	classes map[tasks.Class]*class
}

// Waiter identifies a partition, and is the channel that wakes it.
type Waiter = chan struct{}

type class struct {
	free int // 0 while anybody is in line
	line []Waiter
	kept map[Waiter]bool
}

func (p *Pool) class(of tasks.Class) *class {
	if p.classes == nil {
		p.classes = make(map[tasks.Class]*class)
	}
	if p.classes[of] == nil {
		p.classes[of] = &class{free: of.AtOnce, kept: make(map[Waiter]bool)}
	}
	return p.classes[of]
}

func (c *class) take(w Waiter) bool {
	switch {
	case c.kept[w]:
		delete(c.kept, w)
		return true
	case c.free > 0:
		c.free--
		return true
	case !slices.Contains(c.line, w):
		c.line = append(c.line, w)
	}
	return false
}

func (c *class) release() {
	if len(c.line) == 0 {
		c.free++
		return
	}
	first := c.line[0]
	c.line = c.line[1:]
	c.kept[first] = true
	system.Wake(first)
}

// Release frees the place of a task that has returned.
func (p *Pool) Release(of tasks.Class) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.class(of).release()
}

// InLine reports whether w waits for a place. If so it will be woken.
func (p *Pool) InLine(w Waiter, of tasks.Class) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.class(of).line, w)
}

// Leave takes w out of the lines and frees the places that are kept for it, except in the classes that it still needs.
func (p *Pool) Leave(w Waiter, needed map[tasks.Class]*tasks.Line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for of, c := range p.classes {
		if _, stays := needed[of]; stays {
			continue
		}
		c.line = slices.DeleteFunc(c.line, func(other Waiter) bool { return other == w })
		if c.kept[w] {
			delete(c.kept, w)
			c.release()
		}
		if of.Queue != "" && c.free == of.AtOnce { // queues come and go
			delete(p.classes, of)
		}
	}
}

// Claim is the places that one step takes. Either each is released, or the claim is revoked.
type Claim struct {
	pool    *Pool
	waiter  Waiter
	taken   []*class
	revoked bool
}

// Claim returns an empty claim of w.
func (p *Pool) Claim(w Waiter) *Claim { return &Claim{pool: p, waiter: w} }

// Take takes a place, or else gets in line and returns false.
func (c *Claim) Take(of tasks.Class) bool {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if c.revoked { // a step that has timed out may still be running
		return false
	}
	from := c.pool.class(of)
	placed := from.take(c.waiter)
	if placed {
		c.taken = append(c.taken, from)
	}
	return placed
}

// Revoke frees the places of a step whose tasks do not start, and leaves all lines.
func (c *Claim) Revoke() {
	c.pool.mu.Lock()
	c.revoked = true
	for _, from := range c.taken {
		from.release()
	}
	c.pool.mu.Unlock()
	c.pool.Leave(c.waiter, nil)
}
