package permits

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	// collectTime is how long a partition may leave a permit lying before it gets no more of that group. Otherwise one that
	// stalls would gather the permits that others could use.
	collectTime = 100 * time.Millisecond
	// samePause is by how much a RetryAfter must prolong a pause to count as another one.
	samePause = time.Second
	// maxPausers is how many tasks a desk remembers for having paused their group.
	maxPausers = 1 << 14
)

// desk counts the permits of one task name that a node wants and holds, and passes those that arrive to its partitions in
// turn. The zero value is empty.
type desk struct {
	rule    Rule
	held    int
	clock   termClock
	groups  map[string]*deskGroup
	changed line[*deskGroup] // for the next report
	pausers line[string]     // the run.ID of the tasks that have paused their group, the most recently refused last
}

type deskGroup struct {
	schedule
	name         string
	wanted, held int
	demands      int
	watched      bool              // see Broker.Watch
	turns        line[*demand]     // those that want a permit
	newest       *timing           // of the last permit that has come
	late         line[chan timing] // the tries that wait for a new slot
	nextStart    time.Time         // keeps the tries on this node a gap apart

	// For the next report.
	unused    int
	took      time.Duration
	lifted    bool
	tellDelay bool
}

// customer is a partition at a desk.
type customer struct {
	woken   chan<- struct{}
	demands map[string]*demand // by group
	served  line[*demand]      // those for which permits are kept
}

// demand is the tasks of one group that wait in a partition.
type demand struct {
	customer *customer
	group    *deskGroup
	tasks    int
	kept     []*timing // the permits that the partition has yet to take
	keptAt   time.Time
	wanted   int // tasks less kept; 0 after collectTime
}

func (d *desk) group(name string) *deskGroup {
	if d.groups[name] == nil {
		put(&d.groups, name, &deskGroup{name: name})
	}
	return d.groups[name]
}

// want sets how many tasks of a group wait in a partition.
func (d *desk) want(c *customer, group string, tasks int) {
	m := c.demands[group]
	if m == nil {
		m = &demand{customer: c, group: d.group(group)}
		m.group.demands++
		put(&c.demands, group, m)
	}
	m.tasks = tasks
	for len(m.kept) > tasks {
		d.giveBack(m.group, m.kept[0])
		m.kept = m.kept[1:]
	}
	d.setWanted(m, tasks-len(m.kept))
	if len(m.kept) == 0 {
		c.served.leave(m)
	}
	if tasks == 0 {
		m.group.demands--
		remove(&c.demands, group)
	}
}

func (d *desk) setWanted(m *demand, wanted int) {
	g := m.group
	if wanted != m.wanted {
		d.changed.join(g)
	}
	g.wanted += wanted - m.wanted
	m.wanted = wanted
	if wanted == 0 {
		g.turns.leave(m)
	} else {
		g.turns.join(m)
	}
}

// take hands out a permit that is kept for c, for one of its tasks. c.served is not empty.
func (d *desk) take(c *customer) (*deskGroup, *timing) {
	m := c.served.next()
	permit := m.kept[0]
	m.kept = m.kept[1:]
	c.served.join(m)
	d.want(c, m.group.name, m.tasks-1)
	return m.group, permit
}

// receive keeps a permit for the partition whose turn it is.
func (d *desk) receive(g *deskGroup, permit *timing, now time.Time) {
	g.watched = false
	g.newest = permit
	g.unused = 0
	g.held++
	d.held++
	for !g.turns.empty() {
		m := g.turns.next()
		if len(m.kept) == 0 {
			m.keptAt = now
		}
		if now.Sub(m.keptAt) > collectTime {
			d.setWanted(m, 0)
			continue
		}
		m.kept = append(m.kept, permit)
		d.setWanted(m, m.wanted-1)
		m.customer.served.join(m)
		system.Wake(m.customer.woken)
		return
	}
	d.giveBack(g, permit)
}

// renew passes a new slot to the try that has waited longest for one.
func (d *desk) renew(g *deskGroup, t timing) {
	if !g.late.empty() {
		g.late.next() <- t
	}
	d.changed.join(g)
}

func (d *desk) release(g *deskGroup) {
	g.held--
	d.held--
	d.changed.join(g)
}

func (d *desk) giveBack(g *deskGroup, permit *timing) {
	if permit == g.newest {
		g.unused = 1
	}
	d.release(g)
}

// pause stops a group because another system has asked one of its tasks to wait. Each task can do that only once: one that
// is always refused would else stop its group for ever. If the whole group is refused, its next task renews the pause.
func (d *desk) pause(g *deskGroup, task string, length time.Duration, now time.Time) {
	until := now.Add(length)
	switch {
	case d.pausers.has(task):
		d.pausers.leave(task)
		d.pausers.join(task)
		return
	case !g.pausedUntil.After(now), until.Sub(g.pausedUntil) > samePause:
		d.pausers.join(task)
	}
	if len(d.pausers.places) > maxPausers {
		d.pausers.next()
	}
	g.pausedUntil = later(g.pausedUntil, until)
	g.tellDelay = true
	d.changed.join(g)
}

// delay has the keeper grant g's next permit no earlier than at a time.
func (d *desk) delay(g *deskGroup, until time.Time) {
	g.nextTry = later(g.nextTry, until)
	g.tellDelay = true
	d.changed.join(g)
}

// lift ends the pause of g, and reports whether it had one.
func (d *desk) lift(g *deskGroup, now time.Time) bool {
	if !g.pausedUntil.After(now) {
		return false
	}
	g.pausedUntil = now
	g.lifted = true
	d.changed.join(g)
	return true
}

// answer applies an update, and returns the report.
func (d *desk) answer(u *update, now time.Time) *report {
	if u.Survey {
		for _, g := range d.groups {
			g.tellDelay = g.opens().After(now)
			g.unused = 0 // others may have had permits since
			d.changed.join(g)
		}
	}
	for _, told := range u.Delays {
		if g := d.group(told.Group); !g.tellDelay && !g.lifted { // else the keeper tells again after the report
			g.schedule = schedule{pausedUntil: now.Add(told.Pause), nextTry: now.Add(told.Gap)}
		}
	}
	sent := d.clock.sent(u, now)
	for _, granted := range u.Grants {
		g := d.group(granted.Group)
		for _, t := range granted.Renewed {
			d.renew(g, d.receiveTiming(g, t, sent))
		}
		for i := range granted.Permits {
			permit := new(timing)
			if i < len(granted.Timings) {
				*permit = d.receiveTiming(g, granted.Timings[i], sent)
			}
			d.receive(g, permit, now)
		}
	}
	r := &report{Rule: d.rule, Survey: u.Survey}
	for !d.changed.empty() && len(r.Groups) < groupsPerMessage {
		g := d.changed.next()
		r.Groups = append(r.Groups, g.report(now))
		d.forgetIfIdle(g, now)
	}
	r.More = !d.changed.empty()
	return r
}

func (g *deskGroup) report(now time.Time) usage {
	u := usage{delay: delay{Group: g.name}, Wanted: g.wanted, Held: g.held, Unused: g.unused, Lifted: g.lifted}
	if g.watched {
		u.Wanted = max(u.Wanted, 1)
	}
	u.Late = len(g.late.places)
	u.Took = g.took
	if g.tellDelay {
		u.delay = g.delay(g.name, now)
	}
	g.unused = 0
	g.took = 0
	g.lifted = false
	g.tellDelay = false
	return u
}

// sweep forgets the groups that had nothing but a delay, which is over.
func (d *desk) sweep(now time.Time) {
	for _, g := range d.groups {
		d.forgetIfIdle(g, now)
	}
}

func (d *desk) forgetIfIdle(g *deskGroup, now time.Time) {
	inUse := g.demands > 0 || g.held > 0 || g.watched
	if !inUse && !g.opens().After(now) && !d.changed.has(g) {
		remove(&d.groups, g.name)
	}
}
