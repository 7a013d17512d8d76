package permits

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	never time.Duration = math.MaxInt64
	// retryPause follows a call that has failed, or a nudge that has brought no update.
	retryPause = 200 * time.Millisecond
	sweepEvery = 2 * heartbeat
)

// limiter is one node's part in the limit of one task name.
type limiter struct {
	*Broker
	name  Name
	woken chan struct{}

	mu     sync.Mutex // guards the rest
	term   term       // the highest that this node knows
	keeper *keeper    // nil unless this process has begun term
	desk   desk
	taken  uint64 // counts the permits that partitions have taken

	lastUpdate uint64 // the number of the last one in term
	updated    time.Time
	nudged     time.Time // zero if an update or a new term has come since
	swept      time.Time
	cutOff     time.Time // when most members last seemed dead
}

// change runs fn under the mutex, and has the limiter act on what it has changed.
func (l *limiter) change(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
	system.Wake(l.woken)
}

func (l *limiter) run() {
	timer := time.NewTimer(retryPause)
	defer timer.Stop()
	for {
		timer.Stop()
		if wait := l.tend(); wait != never {
			timer.Reset(wait)
		}
		select {
		case <-timer.C:
		case <-l.woken:
		case <-l.ctx.Done():
			return
		}
	}
}

// tend sends what is due, and returns when it is to be called again.
func (l *limiter) tend() time.Duration {
	members := l.members()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !majority(members, l.alive) {
		l.cutOff = time.Now()
	}
	if time.Since(l.swept) >= sweepEvery {
		l.desk.sweep(l.now())
		l.swept = time.Now()
	}
	wait := never
	if len(l.desk.groups) > 0 {
		l.nudgeIfDue(l.chooseKeeper(members))
		wait = retryPause
	}
	if l.keeper != nil {
		wait = min(wait, l.keeper.tend(members))
	}
	return wait
}

// wasCutOff reports whether this node may be wrong about who is lost. After a split of the network, the others come back
// one by one, and have been running tries all along.
func (l *limiter) wasCutOff() bool { return time.Since(l.cutOff) < l.cfg.Stretch(lease) }

// nudgeIfDue asks for an update if the desk has news, or its keeper may be gone.
func (l *limiter) nudgeIfDue(keeper ring.NodeID) {
	orphaned := keeper != l.term.Keeper || time.Since(l.updated) > heartbeat+2*retryPause
	needed := orphaned || !l.desk.changed.empty()
	if needed && time.Since(l.nudged) >= retryPause {
		l.nudged = time.Now()
		l.call(keeper, nil, func(*report) {})
	}
}

// chooseKeeper returns the present keeper while that is alive. All nodes choose the same successor, by a hash that spreads
// the task names over the members.
func (l *limiter) chooseKeeper(members []ring.NodeID) ring.NodeID {
	lost := !l.alive(l.term.Keeper) && !l.wasCutOff()
	if slices.Contains(members, l.term.Keeper) && !lost {
		return l.term.Keeper
	}
	rank := func(node ring.NodeID) uint64 {
		if !l.alive(node) {
			return 0
		}
		return xxhash.Sum64String(l.name.Service + l.name.Task + string(node))
	}
	return slices.MaxFunc(members, func(a, b ring.NodeID) int { return cmp.Compare(rank(a), rank(b)) })
}

// call sends an update or a nudge in the background, and then runs done under the mutex.
func (l *limiter) call(to ring.NodeID, u *update, done func(*report)) {
	request := Request{Name: l.name, From: l.cfg.Self, To: to, Term: l.term, Update: u}
	l.workers.Go(func() {
		reply, err := l.deliver(&request)
		if err != nil {
			l.cfg.Logger.Debug("permits not exchanged", "service", l.name.Service, "task", l.name.Task, "peer", to, "err", err)
		}
		l.change(func() {
			l.learn(reply.Term)
			if u != nil && reply.Report == nil && reply.Term == request.Term && l.term == request.Term {
				l.beginTerm() // this node has used that term before it restarted
			}
			done(reply.Report)
		})
	})
}

// learn follows a higher term.
func (l *limiter) learn(t term) {
	if t.after(l.term) {
		l.term = t
		l.keeper = nil
		l.lastUpdate = 0
		l.updated = time.Time{}
		l.nudged = time.Time{}
	}
}

func (l *limiter) beginTerm() {
	l.learn(term{Number: l.term.Number + 1, Keeper: l.cfg.Self})
	l.keeper = &keeper{limiter: l}
}

// serve answers a request for this node. mu is held.
func (l *limiter) serve(r *Request) Reply {
	l.learn(r.Term)
	if r.Update == nil {
		l.takeNudge(r.From)
		return Reply{Term: l.term}
	}
	u := r.Update
	if r.Term != l.term || u.Number <= l.lastUpdate {
		return Reply{Term: l.term}
	}
	if u.Number != l.lastUpdate+1 { // this node has restarted, so the keeper's counts are wrong
		u = &update{Number: u.Number, Survey: true}
	}
	l.lastUpdate = u.Number
	l.updated = time.Now()
	l.nudged = time.Time{}
	return Reply{Term: l.term, Report: l.desk.answer(u, l.now())}
}

func (l *limiter) takeNudge(from ring.NodeID) {
	if l.keeper == nil && l.chooseKeeper(l.members()) == l.cfg.Self {
		l.beginTerm()
	}
	if l.keeper != nil {
		l.keeper.link(from).hasNews = true
	}
}
