package permits

import (
	"math"
	"sync"
	"time"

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
	name     Name
	formerly []string
	woken    chan struct{}

	mu     sync.Mutex // guards the rest
	term   term       // the highest that this node knows
	keeper *keeper    // nil unless this process has begun term
	desk   desk
	lease  lease
	taken  uint64 // counts the permits that partitions have taken

	lastUpdate uint64    // the number of the last one in term
	updated    time.Time // when that came, in whichever term; at first, when the broker was opened
	nudged     time.Time // zero if an update or a new term has come since
	unreached  time.Time // since when nudges fail; zero if the last one has not
	swept      time.Time
	cutOff     time.Time // when most members last seemed dead

	farewells map[ring.NodeID]time.Time // when members have said that they stop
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
	if !l.majority(members, l.alive) {
		l.cutOff = time.Now()
	}
	if time.Since(l.swept) >= sweepEvery {
		l.desk.sweep(l.now())
		l.swept = time.Now()
	}
	l.checkLease(members)
	if l.keeper != nil {
		l.handOverIfAvoided(members)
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
func (l *limiter) wasCutOff() bool { return time.Since(l.cutOff) < l.cfg.Stretch(followTime) }

// nudgeIfDue asks for an update if the desk has news, or its keeper may be gone.
func (l *limiter) nudgeIfDue(keeper ring.NodeID) {
	orphaned := keeper != l.term.Keeper || l.lastUpdate == 0 || time.Since(l.updated) > heartbeat+2*retryPause
	needed := orphaned || !l.desk.changed.empty()
	if needed && time.Since(l.nudged) >= retryPause {
		l.nudge(keeper)
	}
}

func (l *limiter) nudge(to ring.NodeID) {
	l.nudged = time.Now()
	in := l.term
	l.call(to, nil, func(_ *report, failure error) {
		if l.term == in {
			l.noteNudge(failure)
		}
	})
}

func (l *limiter) request(to ring.NodeID) Request {
	return Request{Name: l.name, Formerly: l.formerly, From: l.cfg.Self, To: to, Term: l.term, HoldsNone: l.desk.held == 0}
}

// call sends an update or a nudge in the background, and then runs done under the mutex.
func (l *limiter) call(to ring.NodeID, u *update, done func(*report, error)) {
	request := l.request(to)
	request.Update = u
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
			done(reply.Report, err)
		})
	})
}

// learn follows a higher term.
func (l *limiter) learn(t term) {
	if !t.after(l.term) {
		return
	}
	deposed := l.keeper != nil && t.Keeper != l.cfg.Self
	l.term = t
	l.keeper = nil
	l.desk.clock = termClock{}
	l.lastUpdate = 0
	l.unreached = time.Time{}
	l.nudged = time.Time{}
	if deposed { // the successor may have yet to take office, or be unable to call this node
		l.nudge(t.Keeper)
	}
}

func (l *limiter) beginTerm() {
	l.learn(term{Number: l.term.Number + 1, Keeper: l.cfg.Self})
	l.keeper = &keeper{limiter: l, began: time.Now()}
}

// serve answers a request for this node. mu is held.
func (l *limiter) serve(r *Request) Reply {
	l.learn(r.Term)
	if r.Farewell {
		put(&l.farewells, r.From, time.Now())
		return Reply{Term: l.term}
	}
	remove(&l.farewells, r.From)
	if r.Update == nil {
		l.takeNudge(r)
		return Reply{Term: l.term}
	}
	u := r.Update
	if r.Term != l.term || u.Number <= l.lastUpdate {
		return Reply{Term: l.term}
	}
	l.checkLease(l.members()) // a process that was suspended may get here first
	l.lease.renew(u)
	if u.Number != l.lastUpdate+1 { // this node has restarted, so the keeper's counts are wrong
		u = &update{Number: u.Number, TermAge: u.TermAge, Survey: true}
	}
	answer := l.desk.answer(u, l.now())
	answer.Idle = time.Since(l.updated)
	l.lastUpdate = u.Number
	l.updated = time.Now()
	l.nudged = time.Time{}
	return Reply{Term: l.term, Report: answer}
}
