package exchange

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// A permit that waits for a full worker is kept from the tasks of other queues. So a partition asks for permits only while a
// worker has a free slot for its tasks, and the nodes tell each other when that changes. No slot is reserved meanwhile, or a
// group at its limit would block the worker. Only the workers of tasks with a Limit cause such notices.

// vacancyTime is how long a worker counts as having a free slot after its last poll for tries. It covers the gap between the
// polls of a worker that is not full.
const vacancyTime = 50 * time.Millisecond

// vacancies is the part of a node's demand that changes quickly.
type vacancies struct {
	Limited []Kind `json:"limited"`        // the tasks that it covers, without queues
	Free    []want `json:"free,omitempty"` // of the workers that have a free slot
}

// DeclareLimited says that a task has a Limit, and runs on workers.
func (x *Exchange) DeclareLimited(service, task string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if kind := (Kind{Service: service, Task: task}); !slices.Contains(x.self.vacancies.Limited, kind) {
		x.self.vacancies.Limited = append(x.self.vacancies.Limited, kind)
	}
}

// HasFreeSlot reports whether some worker of the cluster would take a try of that kind now. For a node whose release does not
// tell that, it is enough that a worker asks for such tries.
func (x *Exchange) HasFreeSlot(k Kind) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range x.members {
		tells := slices.Contains(m.vacancies.Limited, Kind{Service: k.Service, Task: k.Task})
		if m.demand.wants(k) && (!tells || slices.ContainsFunc(m.vacancies.Free, func(w want) bool { return w.has(k) })) {
			return true
		}
	}
	return false
}

// noteVacancy counts a worker as having a free slot, until a moment after the returned function is called.
func (x *Exchange) noteVacancy(p *presence) (polled func()) {
	x.mu.Lock()
	limited := slices.ContainsFunc(x.self.vacancies.Limited, p.has)
	x.mu.Unlock()
	if !limited {
		return func() {}
	}
	x.countVacancies(p, 1)
	return func() {
		x.goroutines.Go(func() {
			system.Sleep(x.ctx, vacancyTime)
			x.countVacancies(p, -1)
		})
	}
}

func (x *Exchange) countVacancies(p *presence, change int) {
	x.mu.Lock()
	p.vacancies += change
	changed := p.vacancies == max(change, 0) && x.listVacancies()
	if changed {
		for _, id := range x.cfg.Others() {
			x.notify(x.member(id))
		}
	}
	x.mu.Unlock()
	if changed {
		x.cfg.Host().WakeDeferred()
	}
}

// listVacancies brings this node's own list up to date, and reports whether it has changed. mu is held.
func (x *Exchange) listVacancies() (changed bool) {
	var free []want
	for _, p := range x.workers {
		if p.vacancies > 0 && !slices.ContainsFunc(free, p.equal) {
			free = append(free, p.want)
		}
	}
	changed = !sameWants(free, x.self.vacancies.Free)
	x.self.vacancies.Free = free
	return changed
}

// sameWants ignores the order. Neither list has a want twice.
func sameWants(a, b []want) bool {
	isNew := func(w want) bool { return !slices.ContainsFunc(b, w.equal) }
	return len(a) == len(b) && !slices.ContainsFunc(a, isNew)
}
