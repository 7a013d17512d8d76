package permits

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	// collectTime is how long a partition may leave a permit uncollected before it gets no further permits of that
	// group. Otherwise a stalled partition would pile up permits that others could use.
	collectTime = 100 * time.Millisecond
	// samePause is the tolerance within which two RetryAfter errors count as the same pause. A task that extends its
	// group's pause by no more than this has not used up its one pause: see desk.pause.
	samePause = time.Second
	// maxPausers is how many tasks a desk remembers for having paused their group.
	maxPausers = 1 << 14
)

// desk is a node's client of the distributed semaphore for one task name. It counts by group the permits that the
// node's partitions want and hold, reports that to the keeper (the coordinating node), and hands arriving permits to
// the partitions round-robin.
//
// A request to the keeper for each try would need one open call for each waiting task, and a lost reply or release
// would leak a permit. So a desk reports totals, and only for the groups that have changed. A million waiting tasks of
// one group are one number. After a lost message or a change of keeper, the desk simply reports all its groups again.
// These invariants make that enough:
//   - A permit counts as held from its arrival until its release, also while no partition has collected it.
//   - A report includes the grants of the update before it, so it can replace the keeper's counts.
//   - A permit that no partition wants any more is released at once.
//
// The limiter's mutex guards the desk. The zero value is empty.
type desk struct {
	rule    Rule
	held    line[*holding]
	clock   termClock
	leases  leases
	groups  map[string]*deskGroup
	changed line[*deskGroup] // the groups to include in the next report to the keeper
	pausers line[string]     // run.IDs of the tasks that have used their one pause, in the order of their latest RetryAfter
}

type deskGroup struct {
	schedule
	name         string
	wanted, held int
	demands      int
	watched      bool              // ask for one permit even if no task waits: see Broker.Watch
	rotation     line[*demand]     // the partitions that want a permit, in round-robin order
	newest       *holding          // the permit that has arrived last
	late         line[chan timing] // the tries that have missed their start time, and wait for a new one
	nextStart    time.Time         // the earliest time at which the rate lets the next try start on this node

	// These are sent to the keeper in the next report, and then cleared. See usage for their meaning.
	unused    int
	took      time.Duration
	lifted    bool
	tellDelay bool
}

// customer is the desk's record of one partition whose tasks wait for permits.
type customer struct {
	woken   chan<- struct{}
	demands map[string]*demand // by group
	served  line[*demand]      // the demands that have permits ready to be collected
}

// demand is the tasks of one group that wait in a partition.
type demand struct {
	customer *customer
	group    *deskGroup
	tasks    int
	kept     []*holding // the permits that the partition has yet to take
	keptAt   time.Time
	wanted   int // tasks minus len(kept); 0 once a permit has lain uncollected for collectTime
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
		d.giveBack(m.kept[0])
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
	if wanted != m.wanted {
		d.changed.join(m.group)
	}
	m.setWanted(wanted)
}

func (m *demand) setWanted(wanted int) {
	g := m.group
	g.wanted += wanted - m.wanted
	m.wanted = wanted
	if wanted == 0 {
		g.rotation.leave(m)
	} else {
		g.rotation.join(m)
	}
}

// take lets the partition c collect one of the permits that are kept for it. c.served must not be empty.
func (d *desk) take(c *customer) *holding {
	m := c.served.next()
	permit := m.kept[0]
	permit.taken = true
	m.kept = m.kept[1:]
	c.served.join(m)
	d.want(c, m.group.name, m.tasks-1)
	return permit
}

// receive keeps a newly granted permit for the next partition in round-robin order, and wakes that partition. If no
// partition wants the permit, it is given back.
func (d *desk) receive(permit *holding, now time.Time) {
	g := permit.group
	g.watched = false
	g.newest = permit
	g.unused = 0
	for !g.rotation.empty() {
		m := g.rotation.next()
		if len(m.kept) == 0 {
			m.keptAt = now
		}
		if now.Sub(m.keptAt) > collectTime {
			d.setWanted(m, 0)
			continue
		}
		m.kept = append(m.kept, permit)
		m.setWanted(m.wanted - 1) // the keeper has counted that, and needs no report
		m.customer.served.join(m)
		system.Wake(m.customer.woken)
		return
	}
	d.giveBack(permit)
}

// renew passes a new start time to the try that has waited longest since it missed its own.
func (d *desk) renew(g *deskGroup, t timing) {
	if !g.late.empty() {
		g.late.next() <- t
	}
	d.changed.join(g)
}

// hold counts a new permit of g.
func (d *desk) hold(g *deskGroup) *holding {
	h := &holding{group: g, need: d.rule.firstLease()}
	g.held++
	d.held.join(h)
	return h
}

// drop stops counting and renewing a permit, and leaves its record as it is.
func (d *desk) drop(h *holding) {
	h.group.held--
	d.held.leave(h)
	d.leases.unrecorded.leave(h)
	d.changed.join(h.group)
}

func (d *desk) release(h *holding) {
	d.drop(h)
	if h.number != 0 {
		d.leases.released = append(d.leases.released, h.number)
	}
}

func (d *desk) giveBack(h *holding) {
	if h == h.group.newest {
		h.group.unused = 1
	}
	d.release(h)
}

// pause stops a group's permits because one of its tasks has returned RetryAfter, as after an HTTP 429. Each task may
// pause its group only once. Otherwise a single task that is always refused would stop the group for ever. If the
// outside system really refuses the whole group, the group's next task begins the next pause.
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

// delay asks the keeper, in the next report, to let g's next try start no earlier than until.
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

// apply takes the grants and delays of an update. It calls granted with each new permit, before any partition can have it.
func (d *desk) apply(u *Update, now time.Time, granted func(*holding)) {
	for _, told := range u.Delays {
		if g := d.group(told.Group); !g.tellDelay && !g.lifted { // an unreported local change wins; the keeper resends
			g.schedule = schedule{pausedUntil: now.Add(told.Pause), nextTry: now.Add(told.Gap)}
		}
	}
	sent := d.clock.sent(u, now)
	for _, some := range u.Grants {
		g := d.group(some.Group)
		for _, t := range some.Renewed {
			d.renew(g, d.receiveTiming(g, t, sent))
		}
		for i := range some.Permits {
			h := d.hold(g)
			if i < len(some.Timings) {
				h.timing = d.receiveTiming(g, some.Timings[i], sent)
			}
			granted(h)
			d.receive(h, now)
		}
	}
}

// report returns the counts of the groups that have changed. With survey it begins a list of all groups.
func (d *desk) report(survey bool, now time.Time) *Report {
	if survey {
		for _, g := range d.groups {
			g.tellDelay = g.opens().After(now)
			g.unused = 0 // the unused start time cannot be reused: other nodes may have had later ones
			d.changed.join(g)
		}
	}
	r := &Report{Rule: d.rule, Survey: survey}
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

// sweep forgets the groups that have no tasks or permits, and whose pause or delay has run out.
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
