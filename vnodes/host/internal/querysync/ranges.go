package querysync

import (
	"context"
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// CheapRun is the work that a query repeats rather than try to keep it. No timeout notices that much.
	CheapRun = 20 * time.Millisecond

	contendedFor = time.Minute // how long a kind of query counts as contended after a command has last met one
	maxContended = 64          // kinds in one vnode, since callers can make them up
)

// Ranges keeps a promise of the manual for one vnode: with one replica, a query that reads a range of a map runs between
// commands. A program may rely on that instead of a lock. So the reply must come from a run that no command has overlapped,
// not even before the range: a snapshot hides a command's writes, but not what it does to the vnode's fields.
//
// Nobody knows beforehand whether a query will read a range, and one that does not must block no command. So the method is
// optimistic. A query begins beside the worker, and at its first range one of three things happens:
//
//   - It has worked for less than CheapRun, and the worker is not idle. The range fails, and the query runs again on the worker.
//   - No command has run since it began. It stops the worker ([Ranges.StopWorker]), and goes on.
//   - A command has run. The range fails, and the query runs again on the worker.
//
// A range that fails does not end the handler, so the work after it is lost too. If a lost run has taken CheapRun or longer,
// the query's [Kind] is contended: further such queries begin on the worker, and so run only once.
//
// The zero value is ready, and safe for concurrent use.
type Ranges struct {
	commands atomic.Uint32             // that have ended
	began    atomic.Pointer[time.Time] // of the query that occupies the worker; nil if none does

	makeStopper sync.Once
	stopper     chan struct{} // has an element while a query stops the worker, or is about to

	some      atomic.Bool // contended is not empty
	mu        sync.Mutex
	contended map[Kind]time.Time // until when; guarded by mu
}

// NoteCommand is called by the worker when the handler of a command has returned.
func (x *Ranges) NoteCommand() { x.commands.Add(1) }

// Commands counts the calls of NoteCommand.
func (x *Ranges) Commands() uint32 { return x.commands.Load() }

// Occupy calls query, which runs a query on the worker or waits there for one.
func (x *Ranges) Occupy(query func()) {
	x.began.Store(new(time.Now()))
	defer x.began.Store(nil)
	query()
}

// BeganWithin reports whether a query occupies the worker, and has done so for less than d.
func (x *Ranges) BeganWithin(d time.Duration) bool {
	began := x.began.Load()
	return began != nil && time.Since(*began) < d
}

// Worker is what runs a vnode's commands.
type Worker struct {
	Post  func(func()) // has it call a function, unless it is ending
	Ended <-chan struct{}
}

// StopWorker keeps w from running anything until resume is called. It returns nil instead if ctx ends first, or if unchanged
// reports false once w stands still.
//
// Only one query at a time asks the worker. So a command that arrives meanwhile runs before the next query, and a burst of
// queries cannot get around the worker's fair queue.
func (x *Ranges) StopWorker(ctx context.Context, w Worker, unchanged func() bool) (resume func()) {
	x.makeStopper.Do(func() { x.stopper = make(chan struct{}, 1) })
	select {
	case x.stopper <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	stopped, resumed := make(chan struct{}), make(chan struct{})
	resume = func() {
		close(resumed)
		<-x.stopper
	}
	if unchanged() {
		w.Post(func() {
			close(stopped)
			<-resumed
		})
		select {
		case <-stopped:
		case <-w.Ended:
		case <-ctx.Done():
		}
		if ctx.Err() == nil && unchanged() {
			return resume
		}
	}
	resume()
	return nil
}

// Kind is the same for queries that probably behave alike: those of one method, or those with the same body if the
// service does not name its methods.
type Kind uint64

var seed = maphash.MakeSeed()

// KindOf returns the kind of a query.
func KindOf(r *wire.Request, service *wire.ServiceInfo) Kind {
	if service.NamesMethods {
		return Kind(r.Ticket().Method)
	}
	return Kind(maphash.Bytes(seed, r.Call.Body))
}

// Contended reports whether the query r should begin on the worker.
func (x *Ranges) Contended(r *wire.Request, service *wire.ServiceInfo) bool {
	if !x.some.Load() {
		return false
	}
	kind, now := KindOf(r, service), time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.contended, func(_ Kind, until time.Time) bool { return now.After(until) })
	x.some.Store(len(x.contended) > 0)
	_, contended := x.contended[kind]
	return contended
}

// NoteContended records that a command has met a slow query of some kind that reads a range.
func (x *Ranges) NoteContended(kind Kind) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.contended == nil || len(x.contended) >= maxContended {
		x.contended = make(map[Kind]time.Time)
	}
	x.contended[kind] = time.Now().Add(contendedFor)
	x.some.Store(true)
}

// Review is called after the query r has run on the worker. If its kind is contended, it stays so while its queries read
// ranges and keep commands waiting.
func (x *Ranges) Review(r *wire.Request, service *wire.ServiceInfo, ranged bool, commandsWait func() bool) {
	switch {
	case !x.Contended(r, service):
	case !ranged:
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.contended, KindOf(r, service))
	case commandsWait():
		x.NoteContended(KindOf(r, service))
	}
}
