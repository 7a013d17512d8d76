package tries

import (
	"context"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// askPatience is how long a member that is up has to answer.
	askPatience = 10 * time.Second
	// downPatience is how long a member may be down while gossip takes it for alive. A busy machine that stands still
	// for a second is down, but its tasks go on.
	downPatience = 3 * time.Second
	// askPause is the time between two calls to a member, and between two checks that it is still up.
	askPause = 50 * time.Millisecond
)

// Question asks a node for its tries in a partition.
type Question struct {
	Partition Partition `json:"partition"`
	Task      uint64    `json:"task,omitempty"` // if set, only for the tries of this task
	// Latest is the token of the last try, if known. It may have replaced what earlier ones have written, so those have not succeeded.
	Latest uint64 `json:"latest,omitempty"`
}

// Answer is the reply to a Question.
type Answer struct {
	Running   []uint64 `json:"running,omitempty"`   // the tasks whose tries have neither ended nor stood aside
	Executing bool     `json:"executing,omitempty"` // a function has not returned, though its try may have ended
	Succeeded bool     `json:"succeeded,omitempty"` // a function has returned without an error
	Then      []byte   `json:"then,omitempty"`      // its result, if the question names a task
}

// Answer answers q for this node.
func (t *Table) Answer(q Question) (a Answer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for began, all := range t.byPartition {
		resized := began.Service == q.Partition.Service && began.Of < q.Partition.Of
		if began != q.Partition && !resized {
			continue
		}
		t.dropExpired(began)
		for try := range all {
			wanted := q.Task == 0 || q.Task == try.Task
			if wanted && t.locate(try, q.Partition.Of) == q.Partition {
				a.add(try, q.Latest)
			}
		}
	}
	if q.Task == 0 {
		a.Then = nil
	}
	return a
}

func (a *Answer) add(try *Try, latest uint64) {
	if !try.ended && !try.aside {
		a.Running = append(a.Running, try.Task)
	}
	a.Executing = a.Executing || try.executing
	replaced := latest != 0 && latest != try.Token && try.Writes.Load()
	if try.succeeded && !replaced {
		a.Succeeded = true
		a.Then = try.then
	}
}

// Ask puts q to several nodes at once. The result lacks those that are down or silent.
func (t *Table) Ask(ctx context.Context, nodes []ring.NodeID, q Question) map[ring.NodeID]Answer {
	var mu sync.Mutex
	var asking sync.WaitGroup
	answers := make(map[ring.NodeID]Answer)
	for _, node := range nodes {
		asking.Go(func() {
			if a, ok := t.askOne(ctx, node, q); ok {
				mu.Lock()
				defer mu.Unlock()
				answers[node] = a
			}
		})
	}
	asking.Wait()
	return answers
}

func (t *Table) askOne(ctx context.Context, node ring.NodeID, q Question) (Answer, bool) {
	if node == t.cfg.Self {
		return t.Answer(q), true
	}
	if !t.cfg.Up(node) && !t.cfg.Seen(node) {
		return Answer{}, false
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		t.awaitLoss(ctx, node)
	})
	for ctx.Err() == nil {
		if a, err := t.cfg.Call(ctx, node, q); err == nil {
			return a, true
		}
		system.Sleep(ctx, askPause)
	}
	return Answer{}, false
}

// awaitLoss returns when ctx ends, or the tries of a node count as lost.
func (t *Table) awaitLoss(ctx context.Context, node ring.NodeID) {
	for lastUp := time.Now(); ctx.Err() == nil; system.Sleep(ctx, askPause) {
		switch {
		case t.cfg.Up(node):
			lastUp = time.Now()
		case !t.cfg.Seen(node), time.Since(lastUp) >= downPatience:
			return
		}
	}
}
