package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// unservedFor is how long a remote task waits without a worker until status warns. It outlasts a deploy of the workers.
	unservedFor = time.Minute
	// queuesNamed bounds a warning, since a task may have a queue for each of hundreds of machines.
	queuesNamed = 5
)

// remoteReport is what one node knows of workers and remote tasks, or the reports of several nodes together. A worker may poll
// one node while another follows its tries, so only the reports of all members give the whole picture.
type remoteReport struct {
	Workers  []exchange.Worker   `json:"workers,omitempty"`
	Running  []exchange.Running  `json:"running,omitempty"`
	Unserved []exchange.Unserved `json:"unserved,omitempty"`
}

func (c *Cluster) ownRemote() remoteReport {
	status := c.Workers.Status()
	return remoteReport{Workers: status.Workers, Running: status.Running, Unserved: c.Vnodes.Unserved()}
}

// ofService returns the part of r that concerns a service. It changes the lists of r.
func (r remoteReport) ofService(service string) remoteReport {
	r.Workers = slices.DeleteFunc(r.Workers, func(w exchange.Worker) bool { return w.Service != service })
	r.Running = slices.DeleteFunc(r.Running, func(t exchange.Running) bool { return t.Service != service })
	r.Unserved = slices.DeleteFunc(r.Unserved, func(u exchange.Unserved) bool { return u.Service != service })
	return r
}

func (r *remoteReport) add(share remoteReport) {
	r.Workers = append(r.Workers, share.Workers...)
	r.Running = append(r.Running, share.Running...)
	r.Unserved = append(r.Unserved, share.Unserved...)
}

func sumRemote(nodes map[ring.NodeID]nodeStatus) (sum remoteReport) {
	for id := range nodes {
		sum.add(nodes[id].Remote)
	}
	return sum
}

// workerViews lists each worker of one service once, as its latest poll describes it. A worker that has not polled for a
// minute, because it is busy, is known by its tries.
func (r remoteReport) workerViews(now time.Time) (all []admin.WorkerView) {
	byName := make(map[string]admin.WorkerView)
	for _, w := range r.Workers {
		if seen := now.Add(-w.Idle); seen.After(byName[w.Name].LastSeen) {
			byName[w.Name] = admin.WorkerView{Name: w.Name, Address: w.Address, Tasks: w.Tasks, Queues: w.Queues, Slots: w.Slots, LastSeen: seen}
		}
	}
	for _, t := range r.Running {
		if t.Worker == "" { // the try was just adopted, and its worker has yet to report
			continue
		}
		w, polled := byName[t.Worker]
		if !polled {
			w = admin.WorkerView{Name: t.Worker, LastSeen: now}
		}
		if !slices.Contains(w.Tasks, t.Task) {
			w.Tasks = append(slices.Clip(w.Tasks), t.Task)
		}
		w.Running += t.Tries
		byName[t.Worker] = w
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}

// workerID names a worker in its service.
type workerID struct{ service, name string }

// workerCounts returns the number of workers by service. A service has 0 if it declares remote tasks, or if some wait.
func (r remoteReport) workerCounts(declared ...exchange.Kind) map[string]int {
	seen := make(map[workerID]bool)
	for _, w := range r.Workers {
		seen[workerID{w.Service, w.Name}] = true
	}
	for _, t := range r.Running {
		if t.Worker != "" {
			seen[workerID{t.Service, t.Worker}] = true
		}
	}
	counts := make(map[string]int)
	for _, k := range declared {
		counts[k.Service] = 0
	}
	for _, u := range r.Unserved {
		counts[u.Service] = 0
	}
	for w := range seen {
		counts[w.service]++
	}
	return counts
}

// unserved has one entry for each service, task and queue, in that order.
func (r remoteReport) unserved() (sums []exchange.Unserved) {
	compare := func(a, b exchange.Unserved) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Task, b.Task), cmp.Compare(a.Queue, b.Queue))
	}
	for _, u := range slices.SortedFunc(slices.Values(r.Unserved), compare) {
		if len(sums) == 0 || compare(sums[len(sums)-1], u) != 0 {
			sums = append(sums, u)
			continue
		}
		sum := &sums[len(sums)-1]
		sum.Waiting += u.Waiting
		sum.Oldest = max(sum.Oldest, u.Oldest)
	}
	return sums
}

func (r remoteReport) unservedViews(now time.Time) (all []admin.UnservedView) {
	for _, u := range r.unserved() {
		all = append(all, admin.UnservedView{Task: u.Task, Queue: u.Queue, Waiting: u.Waiting, Since: now.Add(-u.Oldest)})
	}
	return all
}

// remoteTask names a task in its service.
type remoteTask struct{ service, name string }

// warnings has one for each task that has waited long for a worker. admitted says whether the cluster lets workers poll.
func (r remoteReport) warnings(paused []admin.PauseView, admitted bool) (all []admin.Finding) {
	queues := make(map[remoteTask][]exchange.Unserved)
	for _, u := range r.unserved() {
		if u.Oldest >= unservedFor && !isPaused(paused, u.Service) {
			task := remoteTask{u.Service, u.Task}
			queues[task] = append(queues[task], u)
		}
	}
	for task, unserved := range queues {
		all = append(all, warningOf("no_worker", task.service, unservedWarning(task, unserved, admitted)))
	}
	return all
}

// hungWarnings has one for each worker and task with functions that hang, as of that worker's latest poll.
func (r remoteReport) hungWarnings() (all []admin.Finding) {
	latest := make(map[workerID]exchange.Worker)
	for _, w := range r.Workers {
		id := workerID{w.Service, w.Name}
		if other, seen := latest[id]; !seen || w.Idle < other.Idle {
			latest[id] = w
		}
	}
	for _, w := range latest {
		for task, calls := range w.Hung {
			text := fmt.Sprintf("service %s: the task %s hangs on the worker %s, in %d of its calls: they have not returned after their "+
				"context ended, and may yet take effect. Make the function return then, and restart that worker to end them",
				w.Service, task, w.Name, calls)
			all = append(all, warningOf("hung_on_worker", w.Service, text))
		}
	}
	return all
}

func unservedWarning(task remoteTask, queues []exchange.Unserved, admitted bool) string {
	var oldest time.Duration
	var waiting []string
	for _, u := range queues {
		oldest = max(oldest, u.Oldest)
		if u.Queue == "" {
			waiting = append(waiting, fmt.Sprintf("%d without a queue", u.Waiting))
		} else {
			waiting = append(waiting, fmt.Sprintf("%d in the queue %q", u.Waiting, u.Queue))
		}
	}
	if len(waiting) > queuesNamed {
		waiting = append(waiting[:queuesNamed], fmt.Sprintf("and more in %d other queues", len(queues)-queuesNamed))
	}
	advice := "Start a worker that has this task and queue, or look at its log. ringcore service workers " + task.service + " lists those that ask"
	if !admitted {
		advice = "Workers are refused until all nodes have the capability " + work.Capability + ": finish the upgrade, and lift any --hold of it"
	}
	return fmt.Sprintf("service %s: no worker asks for the task %s, and the oldest has waited for %v: %s. %s",
		task.service, task.name, oldest.Round(time.Second), strings.Join(waiting, ", "), advice)
}

// metrics counts the tries on workers by task. Each declared task has a series even if none of its tries runs. So has one that
// a worker asks for, since the other nodes may have a later release.
func (r remoteReport) metrics(declared []exchange.Kind) (all []admin.Metric) {
	running := make(map[remoteTask]int)
	for _, k := range declared {
		running[remoteTask{k.Service, k.Task}] = 0
	}
	for _, w := range r.Workers {
		for _, task := range w.Tasks {
			running[remoteTask{w.Service, task}] = 0
		}
	}
	for _, t := range r.Running {
		running[remoteTask{t.Service, t.Task}] += t.Tries
	}
	for task, tries := range running {
		m := gauge("tasks_running", "Tries of a remote task that run on workers.", float64(tries))
		m.Labels = map[string]string{"service": task.service, "method": task.name}
		all = append(all, m)
	}
	return all
}
