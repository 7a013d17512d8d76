package deferred

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// news is what has happened since a runner last looked.
type news struct {
	any        bool                   // something has been posted
	search     bool                   // see runner.needsSearch
	recount    bool                   // see runner.needsRecount
	leads      bool                   // a command has written a call here
	lanes      calls.Cursors          // of the calls that were written
	newest     map[hidden.Lane]uint64 // the time of the last of those in each lane
	deliveries []delivery
	outcomes   []outcome
	survey     *survey
	claimed    uint64 // the time of the first task that was written with a claim; 0 if none was
}

// addCall notes a call that was written in lane l, whose time there is t.
func (n *news) addCall(l hidden.Lane, t uint64) {
	if n.lanes == nil {
		n.lanes = make(calls.Cursors)
		n.newest = make(map[hidden.Lane]uint64)
	}
	n.lanes.Lower(l, t)
	n.newest[l] = max(n.newest[l], t)
}

// post adds to the runner's news, from a delivery or a task.
func (r *runner) post(add func(*news)) {
	r.part.mu.Lock()
	defer r.part.mu.Unlock()
	add(&r.news)
	r.news.any = true
	system.Wake(r.woken)
}

// takeNews empties the runner's news. If the runner is to end, it leaves Part.runners under the same lock, so a call that
// is written later starts a new one.
func (r *runner) takeNews() (n news, ended bool) {
	r.part.mu.Lock()
	defer r.part.mu.Unlock()
	n = r.news
	r.news = news{}
	r.firstTimer = r.lanes[hidden.Queue]
	r.firstMessage = 0
	for l, t := range r.lanes {
		if l.IsOutbox() {
			r.firstMessage = min(cmp.Or(r.firstMessage, t), t)
		}
	}
	idle := !n.any && !r.needsSearch && !r.needsRecount && len(r.lanes) == 0
	ended = r.Ctx.Err() != nil || r.stopped() || r.v.Passive() || idle
	if ended {
		delete(r.part.runners, r.v)
	}
	if idle && r.tasks == nil && r.lead != nil {
		r.part.leads[r.v.ID] = r.lead
		r.lead = nil
	}
	return n, ended
}

// learn brings the runner's state up to date with n.
func (r *runner) learn(n *news) {
	for l, t := range n.lanes {
		// A leader hears of its own writes again when it applies them. Those may be delivered, and come with one that is not.
		if o := r.outboxes[l]; o == nil || n.newest[l] > o.deleted {
			r.lanes.Lower(l, t)
		}
		if l == hidden.Queue && t == r.lanes[l] {
			r.queueID = 0
		}
		if l == hidden.Tasks {
			r.noticeTasks(t)
		}
	}
	if n.claimed != 0 { // a leader knows of that task, and need not read its backlog again
		r.lanes.Lower(hidden.Tasks, n.claimed)
	}
	if n.survey != nil {
		r.endSurvey(n.survey)
	}
	r.needsSearch = r.needsSearch || n.search
	r.needsRecount = r.needsRecount || n.recount
	if n.leads && !r.standing.leads() {
		r.standing = r.standing.afterCommand()
		r.notBefore = time.Time{}
	}
	for i := range n.deliveries {
		r.endDelivery(&n.deliveries[i])
	}
	for _, o := range n.outcomes {
		if o.of == r.tasks {
			r.tasks.outcomes = append(r.tasks.outcomes, o.Outcome)
			delete(r.tasks.shared, o.Task.Identity())
		}
	}
}
