package exchange

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/tries"
)

// Status is one node's share of what operators see of workers.
type Status struct {
	Workers []Worker  `json:"workers,omitempty"`
	Running []Running `json:"running,omitempty"`
}

// Worker is one that has polled this node in the last minute. It may have polled others too.
type Worker struct {
	Service string        `json:"service"`
	Name    string        `json:"name"`
	Address string        `json:"address"` // from which its last poll came; that of a proxy, if there is one
	Tasks   []string      `json:"tasks"`
	Queues  []string      `json:"queues,omitempty"`
	Slots   int           `json:"slots,omitempty"` // 0 if it has not said
	Idle    time.Duration `json:"idle_ns"`         // since its last poll; 0 while one is open

	Hung map[string]int `json:"hung,omitempty"` // its functions that hang, by task
}

// Running counts the tries on one worker whose stand-ins are on this node.
type Running struct {
	Service string `json:"service"`
	Task    string `json:"task"`
	Queue   string `json:"queue,omitempty"`
	Worker  string `json:"worker,omitempty"` // empty from an adoption until the next report
	Tries   int    `json:"tries"`
}

// Unserved is tasks that are due, and for which no worker asks.
type Unserved struct {
	Service string        `json:"service"`
	Task    string        `json:"task"`
	Queue   string        `json:"queue,omitempty"`
	Waiting int64         `json:"waiting"`
	Oldest  time.Duration `json:"oldest_ns"` // for how long the first has been due
}

// Status returns this node's share, sorted.
func (x *Exchange) Status() (all Status) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range x.workers {
		all.Workers = append(all.Workers, Worker{p.Service, p.name, p.address, p.Tasks, p.Queues, p.slots, p.idle(), p.hung})
	}
	counts := make(map[Running]int)
	for _, s := range x.running {
		if s.state == running {
			counts[Running{Service: s.Service, Task: s.Task, Queue: s.Queue, Worker: s.worker}]++
		}
	}
	for r, n := range counts {
		r.Tries = n
		all.Running = append(all.Running, r)
	}
	slices.SortFunc(all.Workers, func(a, b Worker) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Idle, b.Idle))
	})
	slices.SortFunc(all.Running, func(a, b Running) int {
		return cmp.Or(CompareKinds(Kind{a.Service, a.Task, a.Queue}, Kind{b.Service, b.Task, b.Queue}), cmp.Compare(a.Worker, b.Worker))
	})
	return all
}

// Tries counts the tries on workers whose stand-ins are on this node, and whose outcomes are not stored yet.
func (x *Exchange) Tries() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.running)
}

// AddProgress adds to the result of tries.Table.Progress those of the tasks that run on workers.
func (x *Exchange) AddProgress(to map[uint64]tries.Progress, service string, tasks []uint64) map[uint64]tries.Progress {
	wanted := make(map[uint64]bool, len(tasks))
	for _, task := range tasks {
		wanted[task] = true
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.running {
		if s.Service == service && wanted[s.Identity] && s.state == running && s.worker != "" {
			progress := s.pulse.Progress()
			progress.Age = time.Since(s.began)
			progress.Worker = s.worker
			to[s.Identity] = progress
		}
	}
	return to
}
