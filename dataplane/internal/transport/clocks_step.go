package transport

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
)

const (
	// clockStep is the difference from which the cluster time steps to the wall clocks instead of slewing, and the most
	// by which clocks differ that agree.
	clockStep = 2 * time.Second

	// A step forward fires timers and expires values, which no later step undoes. A far one is therefore taken only
	// when the clocks have stayed there for farStepWait.
	farStep     = clustertime.FarStep
	farStepWait = time.Minute
)

// ClockState says how the cluster time relates to the wall clocks.
type ClockState struct {
	Apart   time.Duration // how far the members' median is ahead of the cluster time
	Agreed  bool          // most members' clocks are near that median
	StepsIn time.Duration // until a far step is taken; 0 if none waits
}

// State returns how the cluster time relates to the wall clocks.
func (c *Clocks) State() ClockState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// mostAgree reports whether more than half of all members are known to have a wall clock near the median. own is this
// node's. mu is held.
func (c *Clocks) mostAgree(own, median int64, members int) bool {
	near := 0
	if distance(own, median) <= clockStep.Microseconds() {
		near++
	}
	for _, s := range c.heard {
		if distance(s.wall, median)+s.within <= clockStep.Microseconds() {
			near++
		}
	}
	return 2*near > members
}

// mayStep reports whether the cluster time is to step now, by so many microseconds. mu is held.
func (c *Clocks) mayStep(by int64, passed time.Duration) bool {
	undoes := distance(by, c.line.Read().Lead().Microseconds()) <= farStep.Microseconds() // a step back
	if by <= farStep.Microseconds() || undoes {
		return true
	}
	if c.farUntil == 0 {
		c.farUntil = passed + farStepWait
	}
	c.state.StepsIn = max(c.farUntil-passed, 0)
	return c.state.StepsIn == 0
}

// meetAt returns the highest Meet among the peers whose cluster time is so many microseconds ahead. mu is held.
func (c *Clocks) meetAt(ahead int64, passed time.Duration) (meet int64) {
	for _, s := range c.heard {
		if s.fresh(passed) && distance(s.agreed, ahead) <= clockStep.Microseconds()/2 {
			meet = max(meet, s.meet)
		}
	}
	return meet
}

// keepStampsAhead gives the stamps the lead that the peers have, and that the members' records need. mu is held.
func (c *Clocks) keepStampsAhead(members int, passed time.Duration) {
	c.line.Share(c.meetAt(0, passed))
	own := c.line.Held()
	held := []int64{reportMicros(own)}
	for _, s := range c.heard {
		held = append(held, s.held)
	}
	slices.Sort(held)
	if i := len(held) - (members/2 + 1); i >= 0 {
		c.line.AcceptHeld(time.UnixMicro(held[i]))
	}
	if r := c.line.Read(); r.Lead() > clustertime.Tolerance && own.Sub(r.Stamps()) < farStep {
		c.line.Accept(own) // of the same wrong time, and written after the others' last
	}
	if reportMicros(own) <= c.horizons.recalled {
		c.line.Accept(own) // its horizon shows that the cluster time was that late, and not only its own clock
	}
	c.line.Resume()
}

// reportMicros returns t as a report has it; 0 for the zero time.
func reportMicros(t time.Time) int64 { return min(max(t.UnixMicro(), 0), clockLatest) }

// takeNews reports whether a wall clock was set since the last call, so that all should be read again.
func (c *Clocks) takeNews() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	news := c.news
	c.news = false
	return news
}
