package exchange

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/work"
)

// A partition starts no task that no worker asks for. Such a task stays on disk, and counts against neither AtOnce nor a Limit, so
// a queue without workers delays no other. For that, each node tells all members what its workers want.

const (
	// presenceTime is how long a worker counts as present after its last poll. One without free slots polls every work.PollTime.
	presenceTime = 3 * work.PollTime
	// shownTime is how long it is listed for operators.
	shownTime = time.Minute
	// maxWorkerBytes bounds the names, tasks and queues of the workers that a node remembers. Each counts for at least
	// workerOverhead. A notice must hold them all.
	maxWorkerBytes = 4 << 20
	workerOverhead = 128
)

// want is what some workers ask for: each of the tasks, in each of the queues and without one. Both lists are sorted.
type want struct {
	Service string   `json:"service"`
	Tasks   []string `json:"tasks"`
	Queues  []string `json:"queues,omitempty"`
}

func sorted(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func (w *want) has(k Kind) bool {
	if w.Service != k.Service {
		return false
	}
	_, hasTask := slices.BinarySearch(w.Tasks, k.Task)
	_, hasQueue := slices.BinarySearch(w.Queues, k.Queue)
	return hasTask && (hasQueue || k.Queue == "")
}

func (w *want) equal(other want) bool {
	return w.Service == other.Service && slices.Equal(w.Tasks, other.Tasks) && slices.Equal(w.Queues, other.Queues)
}

// tasksKey is the same for wants that differ only in their queues. No name has a control character.
func (w *want) tasksKey() string { return w.Service + "\n" + strings.Join(w.Tasks, "\t") }

// demand is what the workers that talk to one node ask for.
type demand struct {
	Wants []want `json:"wants,omitempty"`
	// Busy is the kinds of the node's running tries. It covers workers that do not poll while they are full.
	Busy []Kind `json:"busy,omitempty"`
}

func (d *demand) empty() bool { return len(d.Wants)+len(d.Busy) == 0 }

func (d *demand) wants(k Kind) bool {
	for i := range d.Wants {
		if d.Wants[i].has(k) {
			return true
		}
	}
	return false
}

func (d *demand) serves(k Kind) bool {
	runs := func(busy Kind) bool { return busy == k || k == Kind{Service: busy.Service, Task: busy.Task} }
	return d.wants(k) || slices.ContainsFunc(d.Busy, runs)
}

func (d *demand) equal(other *demand) bool {
	return slices.Equal(d.Busy, other.Busy) && slices.EqualFunc(d.Wants, other.Wants, func(a, b want) bool { return a.equal(b) })
}

// Serves reports whether some worker of the cluster runs tries of that kind, though it may be full.
func (x *Exchange) Serves(k Kind) bool {
	if !x.cfg.Enabled() {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range x.members {
		if m.demand.serves(k) {
			return true
		}
	}
	return false
}

// KnowsWorkers reports whether any worker has lately asked a node for tries, or runs one.
func (x *Exchange) KnowsWorkers() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, m := range x.members {
		if !m.demand.empty() {
			return true
		}
	}
	return len(x.running) > 0
}

// Informed reports whether the node has been up for long enough to have heard of all workers.
func (x *Exchange) Informed() bool { return time.Since(x.opened) > demandTime }

// presence is a worker that has polled this node.
type presence struct {
	want
	name, address string
	slots         int
	hung          map[string]int // see work.Poll.Hung
	polls         int            // that are open
	vacancies     int            // its open or recent polls for tries: see vacancy.go
	seen          time.Time      // when the last one began or ended
}

func (p *presence) idle() time.Duration {
	if p.polls > 0 {
		return 0
	}
	return time.Since(p.seen)
}

// arrive notes the poll of a worker. leave must follow, unless it fails.
func (x *Exchange) arrive(service, address string, poll *work.Poll) (*presence, error) {
	w := want{Service: service, Tasks: sorted(poll.Tasks), Queues: sorted(poll.Queues)}
	key := w.tasksKey() + "\n" + strings.Join(w.Queues, "\t") + "\n" + poll.Worker
	x.mu.Lock()
	p := x.workers[key]
	if p == nil && x.workerBytes+len(key)+workerOverhead > maxWorkerBytes {
		x.mu.Unlock()
		return nil, wire.Errorf(wire.Overload, "this node knows as many workers as it can: ask another node, and let a worker keep its name and queues from poll to poll")
	}
	isNew := p == nil || p.idle() >= presenceTime
	if p == nil {
		p = &presence{want: w, name: poll.Worker}
		x.workers[key] = p
		x.workerBytes += len(key) + workerOverhead
	}
	p.address = address
	p.slots = poll.Slots
	p.hung = poll.Hung
	p.polls++
	if isNew { // the next tick merges it with the wants for the same tasks
		x.self.demand.Wants = append(slices.Clip(x.self.demand.Wants), w)
		x.announceDemand()
	}
	x.mu.Unlock()
	if isNew {
		x.startTicking()
		x.cfg.Host().WakeDeferred()
	}
	return p, nil
}

func (x *Exchange) leave(p *presence) {
	x.mu.Lock()
	defer x.mu.Unlock()
	p.polls--
	p.seen = time.Now()
}

// ownDemand forgets the workers that are gone, and returns the demand of the others. mu is held.
func (x *Exchange) ownDemand() (d demand) {
	merged := make(map[string]want)
	for key, p := range x.workers {
		switch idle := p.idle(); {
		case idle >= shownTime:
			delete(x.workers, key)
			x.workerBytes -= len(key) + workerOverhead
		case idle < presenceTime:
			like := p.tasksKey()
			merged[like] = want{Service: p.Service, Tasks: p.Tasks, Queues: append(merged[like].Queues, p.Queues...)}
		}
	}
	for _, like := range slices.Sorted(maps.Keys(merged)) {
		w := merged[like]
		w.Queues = sorted(w.Queues)
		d.Wants = append(d.Wants, w)
	}
	busy := make(map[Kind]bool)
	for _, s := range x.running {
		if s.hasReported {
			busy[s.Kind] = true
		}
	}
	d.Busy = slices.SortedFunc(maps.Keys(busy), CompareKinds)
	return d
}

// CompareKinds orders kinds by their names.
func CompareKinds(a, b Kind) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Task, b.Task), cmp.Compare(a.Queue, b.Queue))
}
