package sim

import (
	"cmp"
	"slices"
	"time"
)

// Mbit is one megabit a second, as a Bandwidth.
const Mbit = 1_000_000 / 8

const (
	lineQueue   = 10 * time.Millisecond // how much a line queues; the rest waits in the buffers of its connections
	lineQuantum = 2 * time.Millisecond  // how much one connection sends before the next one sends
)

// line is one direction of a link that has a bandwidth. Its connections send round-robin. All here needs world.mu.
type line struct {
	world    *World
	from, to *Machine
	freeAt   time.Time // when all that is queued has left
	waiting  []*conn   // in round-robin order
	resuming bool      // a timer will call run
}

// bandwidth returns the bytes a second from one machine to another; 0 if there is no limit.
func (w *World) bandwidth(from, to *Machine) int64 {
	return cmp.Or(w.link(from, to).Bandwidth, w.geography.between(from, to).Bandwidth)
}

func (w *World) line(from, to *Machine) *line {
	key := [2]*Machine{from, to}
	if w.lines[key] == nil {
		w.lines[key] = &line{world: w, from: from, to: to}
	}
	return w.lines[key]
}

// occupy queues bytes on a link, and returns when the last of them leaves.
func (w *World) occupy(from, to *Machine, bytes int) time.Time {
	now := time.Now()
	rate := w.bandwidth(from, to)
	if rate == 0 {
		return now
	}
	l := w.line(from, to)
	l.freeAt = later(l.freeAt, now).Add(time.Duration(bytes) * time.Second / time.Duration(rate))
	return l.freeAt
}

// join keeps c in the rotation until it has sent all.
func (l *line) join(c *conn) {
	if !slices.Contains(l.waiting, c) {
		l.waiting = append(l.waiting, c)
	}
	l.run()
}

// run lets the connections send until the queue is full, and goes on when it is half empty.
func (l *line) run() {
	for len(l.waiting) > 0 && time.Until(l.freeAt) < lineQueue {
		c := l.waiting[0]
		l.waiting = l.waiting[1:]
		l.sendQuantum(c)
	}
	if len(l.waiting) == 0 || l.resuming {
		return
	}
	l.resuming = true
	time.AfterFunc(time.Until(l.freeAt)-lineQueue/2, func() {
		l.world.mu.Lock()
		defer l.world.mu.Unlock()
		l.resuming = false
		l.run()
	})
}

func (l *line) sendQuantum(c *conn) {
	w := l.world
	rate := w.bandwidth(l.from, l.to)
	held := w.drops(l.from, l.to, c.dialler) || l.from.paused || l.to.paused
	if held || rate == 0 || c.peer.closed || len(c.out) == 0 { // that has changed while c waited
		c.transmit()
		return
	}
	piece := c.out[0]
	size := max(int(float64(rate)*lineQuantum.Seconds()), 100)
	if len(piece.data) > size {
		c.out[0].data = piece.data[size:]
		piece.data = piece.data[:size]
	} else {
		c.out = c.out[1:]
	}
	left := later(c.nextSend(), w.occupy(l.from, l.to, len(piece.data)))
	c.peer.receive([]segment{piece}, left.Add(w.streamDelay(l.from, l.to)))
	if len(c.out) > 0 {
		l.waiting = append(l.waiting, c)
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
