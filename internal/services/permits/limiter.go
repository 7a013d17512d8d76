package permits

import (
	"math"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	never time.Duration = math.MaxInt64
	// retryPause is the wait before a failed command or an unanswered nudge is repeated, and between two checks of the leases.
	retryPause = 200 * time.Millisecond
	// heartbeat is the longest time between two syncs of a desk that has groups.
	heartbeat = 500 * time.Millisecond
	// pollPause replaces that while the keeper's nudges do not arrive.
	pollPause  = 20 * time.Millisecond
	sweepEvery = 2 * time.Second
)

// limiter connects a node's desk for one task name to the keeper. It sends a sync when the desk has news, when the keeper has
// nudged it, and at each heartbeat. What changes meanwhile goes with the next, so a busy desk's permits share their commits.
type limiter struct {
	*Broker
	names    []Name // the present one first
	declared Rule
	woken    chan struct{}

	mu    sync.Mutex // guards the rest
	desk  desk
	older olderLease
	taken uint64 // counts the permits that partitions have taken

	term    uint64 // of the keeper's last reply; 0 if there is none
	number  uint64 // of the last sync
	trip    shortestTrip
	calling bool
	nudged  bool
	survey  bool          // the next report must begin a list of all groups
	pause   time.Duration // how long after sent the next sync is due, if there is no news
	sent    time.Time
	next    time.Time // of reply.Next, on the clock of the slots; zero if there is none
	failed  time.Time // when the last sync failed
	checked time.Time // the leases
	swept   time.Time
}

// change runs fn under the mutex, and wakes the limiter's goroutine to act on the change.
func (l *limiter) change(fn func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn()
	system.Wake(l.woken)
}

func (l *limiter) run() {
	loop(l.ctx, l.woken, func() time.Duration {
		if older := l.protocol.Load().older; older != nil {
			older.Wake(l.names[0])
		}
		return l.tend()
	})
}

// tend does the limiter's periodic work, and sends the sync that is due. It returns how long to wait before the next call.
func (l *limiter) tend() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.swept) >= sweepEvery {
		l.desk.sweep(l.Now())
		l.swept = time.Now()
	}
	if time.Since(l.checked) >= retryPause {
		l.checkLeases()
	}
	if len(l.desk.groups) == 0 && !l.hasNews() {
		return never
	}
	if l.protocol.Load().records && !l.calling {
		if wait := l.untilSync(); wait > 0 {
			return min(wait, retryPause)
		}
		l.sync()
	}
	return retryPause
}

func (l *limiter) hasNews() bool {
	return l.protocol.Load().records && (l.nudged || l.survey || !l.desk.changed.empty() || l.desk.leases.hasNews())
}

func (l *limiter) untilSync() time.Duration {
	l.desk.noteDrain(l.cfg.Replicas() == Draining)
	if l.term == 0 || l.hasNews() {
		return retryPause - time.Since(l.failed)
	}
	return l.pause - time.Since(l.sent)
}

func (l *limiter) newSync(report *Report) *syncing {
	l.number++
	return &syncing{
		Names: l.names, Term: l.term, Process: l.process, Number: l.number, Trip: l.trip.trip,
		Longest: l.desk.rule.longestLease(l.cfg.Replicas()), Report: report,
	}
}

// sync sends the desk's news in the background, and then applies the reply.
func (l *limiter) sync() {
	s := l.newSync(l.desk.report(l.survey, l.Now()))
	l.sent = time.Now()
	asked := l.desk.ask(s, l.sent)
	l.calling = true
	l.nudged = false
	l.survey = false
	l.workers.Go(func() {
		var r reply
		err := l.command(l.ctx, &request{Sync: s}, &r)
		l.change(func() {
			l.calling = false
			if err != nil || r.Refused != "" || !l.protocol.Load().records {
				l.desk.unanswered(asked)
				l.survey = true
				l.failed = time.Now()
				return
			}
			l.takeReply(asked, &r)
		})
	})
}

func (l *limiter) takeReply(asked *question, r *reply) {
	now := time.Now()
	if r.Term != l.term {
		l.term = r.Term
		l.desk.clock = termClock{}
		l.trip = shortestTrip{}
	}
	l.trip.note(now.Sub(l.sent), now)
	l.survey = r.Survey
	l.next = time.Time{}
	if r.Next > 0 {
		l.next = l.Now().Add(r.Next)
	}
	l.pause = heartbeat
	if r.Poll {
		l.pause = pollPause
	}
	for _, h := range asked.renewed { // after a suspension of the process, notice a lapse before renewing
		l.checkLease(h, now)
	}
	for _, h := range asked.claimed {
		l.checkLease(h, now)
	}
	l.desk.answered(asked, r.Unknown)
	l.desk.apply(&r.Update, l.Now(), func(h *holding) { l.desk.granted(h, asked) })
}

// lastSync returns what a node that stops has to say: its releases, and that it wants no permits. It is nil if that is no news.
func (l *limiter) lastSync() *syncing {
	if len(l.desk.groups) == 0 && !l.hasNews() {
		return nil
	}
	for _, h := range l.desk.held.all() {
		if !h.taken {
			l.desk.release(h)
		}
	}
	s := l.newSync(&Report{Rule: l.desk.rule, Survey: true})
	l.desk.ask(s, time.Now())
	return s
}

// checkLeases interrupts the tries whose leases have ended.
func (l *limiter) checkLeases() {
	l.checked = time.Now()
	for h := range l.desk.held.places {
		l.checkLease(h, l.checked)
	}
}

// checkLease lets a permit lapse if its lease has ended. The only member needs no lease: no other desk can get the permit, and
// its own reports count the try.
func (l *limiter) checkLease(h *holding, now time.Time) {
	ended := now.After(h.ends) && now.After(l.older.covers(h))
	if ended && !h.lapsed && l.desk.rule.AtOnce > 0 && len(l.cfg.Others()) > 0 {
		h.lapse()
	}
}
