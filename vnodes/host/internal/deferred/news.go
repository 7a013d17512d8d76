package deferred

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// news is a runner's mailbox: what other goroutines have reported since it last called takeNews.
type news struct {
	any       bool        // something has been posted
	search    bool        // the replica's file must be searched for calls
	recount   bool        // the partition's calls must be counted again
	leads     bool        // a command has written a call on this replica, which therefore seems to lead
	returned  []*taskTry  // the tries that have an outcome
	withdrawn []*taskTry  // the stand-ins that have ended without a poll
	adopt     []tasks.Try // the claims of workers that have found no stand-in
	sorted    []*sorting
	survey    *survey

	// The earliest due time among the newly written calls of each kind; 0 if there are none. queued is for timers and
	// retries.
	queued  uint64
	task    uint64
	claimed uint64 // for tasks that were written again to name their running try

	taskEvent uint64 // the value of observer.events when the last task was written
}

// addCall notes the due time of a timer, retry or task that was just written.
func (n *news) addCall(w *storage.Write, event uint64) {
	switch t := hidden.CallTime(w.Key); {
	case hidden.Queue.Has(w.Key):
		n.queued = earlier(n.queued, t)
	case calls.ClaimOf(w.Record.Value).Token != 0:
		n.claimed = earlier(n.claimed, t)
	default:
		n.task = earlier(n.task, t)
		n.taskEvent = event
	}
}

// firstNewTask returns the earliest due time of the tasks that the runner has yet to learn of, counting the writes of
// the command that is running; 0 if there is none.
func (r *runner) firstNewTask(writes []storage.Write) uint64 {
	r.part.mu.Lock()
	n := news{task: r.news.task}
	r.part.mu.Unlock()
	for i := range writes {
		if w := &writes[i]; hidden.Tasks.Has(w.Key) && !w.Record.Deleted() {
			n.addCall(w, 0)
		}
	}
	return n.task
}

// post lets another goroutine add to the runner's news, and wakes the runner.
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
	r.firstTimer = r.firstSureTimer()
	r.sender.awaitsRecount.Store(n.recount || r.needsRecount)
	idle := !n.any && !r.needsSearch && !r.needsRecount && len(r.lanes) == 0 && r.sender.idle()
	ended = r.Ctx.Err() != nil || r.stopped() || r.v.Passive() || idle
	if ended {
		delete(r.part.runners, r.v)
		r.observer.runner.Store(nil)
	}
	if idle && r.tasks == nil && r.lead != nil {
		r.part.leads[r.v.ID] = r.lead
		r.lead = nil
	}
	return n, ended
}

// learn brings the runner's state up to date with n.
func (r *runner) learn(n *news) {
	if n.queued != 0 {
		r.lanes.Lower(hidden.Queue, n.queued)
		if n.queued == r.lanes[hidden.Queue] {
			r.queueID = 0
		}
	}
	if n.taskEvent > r.pickedAt {
		r.lanes.Lower(hidden.Tasks, n.task)
		r.noticeTasks(n.task)
	}
	if n.claimed != 0 { // no noticeTasks: a leader already knows this running task, and need not scan again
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
	for _, s := range n.sorted {
		s.end()
	}
	for _, t := range n.returned {
		if t.among == r.tasks { // else this replica has stopped leading, and the try sends its outcome to the new leader
			r.tasks.outcomes = append(r.tasks.outcomes, t.outcome)
			t.returned = true
			r.tasks.noteOffer(t)
		}
	}
	for _, t := range n.withdrawn {
		if t.among == r.tasks {
			r.tasks.forgetWithdrawn(t)
		}
	}
	if len(n.adopt) > 0 && len(r.adopt) < maxAdoptions {
		r.adopt = append(r.adopt, n.adopt...)
	}
}
