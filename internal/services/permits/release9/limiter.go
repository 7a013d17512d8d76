package release9

import (
	"math"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	never time.Duration = math.MaxInt64
	// retryPause is the wait before a failed call is repeated, or a nudge (a request for an update) that has brought no
	// update.
	retryPause = 200 * time.Millisecond
)

// limiter is one node's state for the limit of one task name. It always has a desk, which asks for permits. On one node
// it also has the keeper, which grants them. The keeper sends updates to the desks, and a desk asks for an update with
// a nudge.
type limiter struct {
	*Broker
	name     permits.Name
	formerly []string
	woken    chan struct{}

	mu     sync.Mutex // guards the rest
	term   term       // the highest keeper's term that this node has seen
	keeper *keeper    // nil unless this process is the keeper of that term
	desk   permits.Desk
	loans  loans

	obeyed     term      // the latest earlier term in which an update arrived
	lastUpdate uint64    // the sequence number of the last update received in this term
	updated    time.Time // when the last update of any term arrived; at first, when the broker was opened
	nudged     time.Time // when the last nudge was sent; zero if an update or a new term has come since
	unreached  time.Time // when the current series of failed nudges began; zero after a success
	cutOff     time.Time // when this node last saw no majority of the members alive

	farewells     map[ring.NodeID]farewell
	newestProcess map[ring.NodeID]int64 // the highest Process that each member has sent
}

// change runs fn under the mutex, and wakes the limiter's goroutine to act on the change.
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

// tend does the limiter's periodic work, and sends the nudges and updates that are due. It returns how long to wait
// before the next call.
func (l *limiter) tend() time.Duration {
	members := l.members()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.majority(members, l.alive) {
		l.cutOff = time.Now()
	}
	if l.keeper != nil {
		l.handOverIfAvoided(members)
	}
	wait := never
	if l.desk.State().Active {
		l.nudgeIfDue(l.chooseKeeper(members))
		wait = retryPause
	}
	if l.keeper != nil {
		wait = min(wait, l.keeper.tend(members))
	}
	return wait
}

// wasCutOff reports whether this node has recently been without a majority. It must then not take an unreachable member
// for dead: when a split network heals, the others reappear one by one, and have been running tries all along.
func (l *limiter) wasCutOff() bool { return time.Since(l.cutOff) < l.cfg.Stretch(followTime) }

// nudgeIfDue asks the keeper for an update if the desk has changes to report, or if the keeper is new or has been
// silent for too long.
func (l *limiter) nudgeIfDue(keeper ring.NodeID) {
	orphaned := keeper != l.term.Keeper || l.lastUpdate == 0 || time.Since(l.updated) > heartbeat+2*retryPause
	needed := orphaned || l.desk.State().HasNews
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
	return Request{
		Name: l.name, Formerly: l.formerly, From: l.cfg.Self, To: to, Term: l.term,
		HoldsNone: l.desk.State().Held == 0 && l.forgottenLoans() == 0, Process: l.process(),
	}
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
			if reply.Report != nil {
				l.noteProcess(to, reply.Process)
			}
			if u != nil && reply.Report == nil && reply.Term == request.Term && l.term == request.Term {
				l.beginTerm() // the desk has seen this term's update numbers before this node restarted
			}
			done(reply.Report, err)
		})
	})
}

// learn adopts t if it is higher than the known term. This node then stops being the keeper, if it was.
func (l *limiter) learn(t term) {
	if !t.after(l.term) {
		return
	}
	deposed := l.keeper != nil && t.Keeper != l.cfg.Self
	if l.lastUpdate > 0 {
		l.obeyed = l.term
	}
	l.term = t
	l.keeper = nil
	l.desk.ResetClock()
	l.lastUpdate = 0
	l.unreached = time.Time{}
	l.nudged = time.Time{}
	if deposed { // the nudge makes the successor start as keeper, and works even if it cannot call this node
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
		l.noteFarewell(r)
		return Reply{Term: l.term}
	}
	l.noteProcess(r.From, r.Process)
	if r.Update == nil {
		l.takeNudge(r)
		return Reply{Term: l.term}
	}
	u := r.Update
	if r.Term != l.term || u.Number <= l.lastUpdate {
		return Reply{Term: l.term}
	}
	leaseEnds := u.leaseEnds()
	if u.Number != l.lastUpdate+1 { // an update was missed, as after a restart: drop the grants, and report everything
		u = &update{Number: u.Number, Update: permits.Update{TermAge: u.TermAge, Survey: true}}
	}
	counts, adopted := l.desk.Answer(&u.Update, leaseEnds)
	answer := &report{Report: *counts}
	answer.Idle = time.Since(l.updated)
	if u.Survey {
		answer.Obeyed = l.obeyed
	}
	answer.Forgotten = l.forgottenLoans()
	l.loans.note(u, answer, adopted)
	l.desk.Heard(l.loans.heard)
	l.lastUpdate = u.Number
	l.updated = time.Now()
	l.nudged = time.Time{}
	return Reply{Term: l.term, Report: answer}
}
