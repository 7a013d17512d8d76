package clustertime

import (
	"sync"
	"sync/atomic"
	"time"
)

// Capability marks the members that tell the two times apart. The others take a stamp for the time, so while there is
// one the cluster's time does not step, and the stamps gain no lead.
const Capability = "cluster-time"

const (
	// Tolerance is how far a right stamp may be ahead: a fallback's lead, and the skew between nodes.
	Tolerance = 2 * time.Second
	// ImportPatience is how far another cluster's stamps may be ahead, and are waited for instead of overtaken.
	ImportPatience = time.Minute
	// MaxLead is the most that stamps are moved ahead. A later one is damaged.
	MaxLead = 200 * 365 * 24 * time.Hour

	// FarStep is more than a mistaken time zone explains.
	FarStep = 15 * time.Hour
	// LongGap is how much later than its last write a node must start for the clocks to be in doubt.
	LongGap = 30 * 24 * time.Hour

	noStep     = 250 * time.Millisecond // smaller differences are errors of measurement
	leapMemory = 10 * time.Minute       // longer than anything that StampsAgo is asked for
)

// Timeline runs both times on the monotonic clock. It is safe for concurrent use, and reading takes no lock.
type Timeline struct {
	born     time.Time
	enabled  atomic.Pointer[func() bool]
	scale    atomic.Pointer[scale] // replaced under mu
	compared atomic.Bool           // AcceptHeld was called

	floorPresent, floorAbsent atomic.Int64 // as in Floor

	skips   *Skips // nil outside simulations
	sleeper atomic.Pointer[Sleeper]

	mu       sync.Mutex // held for arithmetic only
	accepted time.Time  // the newest stamp that the cluster has accepted
	held     time.Time  // the newest stamp that this node had when it started
	step     Step       // the last one
}

// scale turns the monotonic clock into both times. It never changes.
type scale struct {
	base int64 // the cluster's time at born, in microseconds since 1970
	meet int64 // as in Reading
	leap Step  // the stamps' recent steps, added up
}

// Step is a sudden change of a time.
type Step struct {
	By time.Duration
	At time.Time // by the monotonic clock; zero if there was none
}

// New returns a Timeline that starts at now.
func New(now time.Time) *Timeline {
	l := &Timeline{born: time.Now()}
	l.scale.Store(&scale{base: now.UnixMicro()})
	return l
}

// EnableIf names the function that tells whether all members have the Capability. It must not block.
func (l *Timeline) EnableIf(enabled func() bool) { l.enabled.Store(&enabled) }

// Enabled reports whether all members have the Capability.
func (l *Timeline) Enabled() bool {
	enabled := l.enabled.Load()
	return enabled != nil && (*enabled)()
}

// Read returns both times.
func (l *Timeline) Read() Reading { return l.readIn(l.scale.Load()) }

func (l *Timeline) readIn(s *scale) Reading {
	passed := time.Since(l.born) + l.skips.Total()
	return Reading{Time: time.UnixMicro(s.base + passed.Microseconds()), Meet: s.meet}
}

// StampsAgo returns a time of stamps that all nodes had reached d ago. After the stamps have leapt, that is far more
// than d before their present time.
func (l *Timeline) StampsAgo(d time.Duration) time.Time {
	s := l.scale.Load()
	then := l.readIn(s).Stamps().Add(-d - l.skips.within(d+Tolerance))
	if s.leap.By > 0 && time.Since(s.leap.At) < d+Tolerance { // other nodes leap a little later
		return then.Add(-s.leap.By)
	}
	return then
}

// Spans reports whether this node was running d ago. StampsAgo knows of no leap before its start.
func (l *Timeline) Spans(d time.Duration) bool { return d <= time.Since(l.born) }

// Translate returns the cluster's time for t. That differs from t if t stems from time.Now, and this machine's clock is
// not the cluster's: its author means a distance from now.
func (l *Timeline) Translate(t time.Time) time.Time {
	wall := t.Round(0)
	if t == wall { //nolint:staticcheck // only == tells whether there is a monotonic reading
		return t
	}
	meant := l.Read().Time.Add(time.Until(t))
	if meant.Sub(wall).Abs() < noStep || time.Until(t) > MaxLead {
		return t
	}
	return meant
}

// Slew moves both times by a little.
func (l *Timeline) Slew(by time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := *l.scale.Load()
	next.base += by.Microseconds()
	l.scale.Store(&next)
}

// Start replaces this node's guess by the cluster's times: it is by microseconds later, and meet is as in Reading.
func (l *Timeline) Start(by, meet int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.scale.Store(&scale{base: l.scale.Load().base + by, meet: meet})
}

// Rejoin is Start for a node that has been running, and finds the others elsewhere.
func (l *Timeline) Rejoin(by, meet int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.change(by, meet)
}

// Step moves the cluster's time by so many microseconds, after the wall clocks. The stamps follow only forward.
func (l *Timeline) Step(by int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.Read()
	l.change(by, meetOf(time.UnixMicro(r.Time.UnixMicro()+by), r.Stamps()))
}

// Share takes the Meet of a node that has the same cluster time.
func (l *Timeline) Share(meet int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if meet > l.scale.Load().meet {
		l.change(0, meet)
	}
}

// change installs another scale, and notes its steps. mu is held.
func (l *Timeline) change(by, meet int64) {
	old := l.scale.Load()
	next := &scale{base: old.base + by, meet: meet, leap: old.leap}
	before, after := l.readIn(old), l.readIn(next)
	if stepped := after.Time.Sub(before.Time); stepped.Abs() > Tolerance {
		l.step = Step{By: stepped, At: time.Now()}
	}
	if leapt := after.Stamps().Sub(before.Stamps()); leapt > noStep {
		if time.Since(old.leap.At) > leapMemory {
			next.leap.By = 0
		}
		next.leap = Step{By: min(leapt, MaxLead-next.leap.By) + next.leap.By, At: time.Now()}
	}
	l.scale.Store(next)
}

// Accept makes later stamps follow one that the cluster has accepted, and reports whether they do, to within Tolerance.
// Without the Capability that is left to a later Resume.
func (l *Timeline) Accept(stamp time.Time) bool {
	r := l.Read()
	if stamp.Sub(r.Time) > MaxLead {
		return false
	}
	if stamp.Sub(r.Stamps()) <= Tolerance {
		return l.Enabled()
	}
	l.mu.Lock()
	l.noteAccepted(stamp)
	l.mu.Unlock()
	return l.Resume()
}

// noteAccepted keeps the newest accepted stamp for Resume. mu is held.
func (l *Timeline) noteAccepted(stamp time.Time) {
	if stamp.After(l.accepted) {
		l.accepted = stamp
	}
}

// Resume moves the stamps up to the newest that was accepted, and reports whether it may.
func (l *Timeline) Resume() bool {
	if !l.Enabled() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.Read(); l.accepted.Sub(r.Stamps()) > Tolerance {
		l.change(0, meetOf(r.Time, l.accepted))
	}
	return true
}

// Needed returns how far the cluster's records are stamped ahead of its time, also if the stamps could not follow them.
func (l *Timeline) Needed() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.Read()
	return max(r.Lead(), l.accepted.Sub(r.Time))
}

// Import is Accept for a stamp of another cluster. A small difference between two sites' clocks gives no lead.
func (l *Timeline) Import(stamp time.Time) {
	if r := l.Read(); r.Lead() > 0 || stamp.Sub(r.Time) > ImportPatience {
		l.Accept(stamp)
	}
}

// Hold notes a stamp that this node has found on its disk. Its own clock alone may have been wrong then, so the stamps
// follow only what most members hold.
func (l *Timeline) Hold(stamp time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if stamp.After(l.held) {
		l.held = stamp
	}
}

// Held returns the newest stamp of Hold; zero if there was none.
func (l *Timeline) Held() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.held
}

// AcceptHeld is Accept for the newest stamp that most members hold.
func (l *Timeline) AcceptHeld(stamp time.Time) {
	l.Accept(stamp)
	l.compared.Store(true)
}

// MayLackLead reports whether this node holds stamps from the future, and has yet to hear whether most members do.
func (l *Timeline) MayLackLead() bool {
	return !l.compared.Load() && l.Held().Sub(l.Read().Stamps()) > Tolerance
}

// LastStep returns the last step of the cluster's time.
func (l *Timeline) LastStep() Step {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.step
}

// Gap returns how long after its newest stamp this node has started, if that is over LongGap; else 0.
func (l *Timeline) Gap() time.Duration {
	held := l.Held()
	gap := time.UnixMicro(l.scale.Load().base).Sub(held)
	if held.IsZero() || gap <= LongGap {
		return 0
	}
	return gap
}

// Steady returns for how long the cluster's time has run without a step, as far as this node knows.
func (l *Timeline) Steady() time.Duration {
	if step := l.LastStep(); !step.At.IsZero() {
		return time.Since(step.At)
	}
	return time.Since(l.born)
}

// Doubted reports whether the cluster's time has stepped within d, or has begun then after a Gap.
func (l *Timeline) Doubted(d time.Duration) bool {
	return l.Steady() < d && (!l.LastStep().At.IsZero() || l.Gap() > 0)
}
