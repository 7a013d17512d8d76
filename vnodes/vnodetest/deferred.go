package vnodetest

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
)

// maxDeferred bounds the deferred calls that are run: a timer may set itself again.
const maxDeferred = 32

// withDeferred returns s with more commands: those that the timers, messages and tasks of its own give rise to, in the
// order of their times. It returns nil if there are none.
func (s *suite) withDeferred() (*suite, error) {
	more := *s
	more.in.Commands = slices.Clone(s.in.Commands)
	more.due = make(map[int]time.Time)
	err := more.withNode(0, all, func(n *node, _ []outcome) error {
		for taken := make(map[string]bool); len(taken) < maxDeferred; {
			next, err := n.earliest(taken)
			if next == nil || err != nil {
				return err
			}
			taken[next.ID] = true
			c := wire.Call{Bucket: next.Bucket, Key: next.Key, Flags: wire.CallDeliver, Body: next.Body}
			if next.Kind == "task" {
				c.Body = s.runTask(next, partitionOf(&c))
				if c.Body == nil {
					continue
				}
			}
			i := len(more.in.Commands)
			more.in.Commands = append(more.in.Commands, c)
			more.due[i] = next.Time
			n.tick()
			if _, err := n.run(i, c); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || len(more.due) == 0 {
		return nil, err
	}
	return &more, nil
}

// earliest returns the first deferred call that is not taken, and that the suite can run; nil if there is none.
func (n *node) earliest(taken map[string]bool) (first *host.DeferredCall, err error) {
	for p := 0; p < partitions && err == nil; p++ {
		err = n.coverPartition(p, host.ListDeferred(false, nil), func(it *vnodes.Item) error {
			c, err := host.ParseDeferred(ring.Partition(p), it)
			if err != nil {
				return err
			}
			forOthers := c.To != 0 && c.To != wire.ServiceID(n.s.service.Name)
			if taken[c.ID] || forOthers || c.Kind == "task" && !n.s.in.RunTasks {
				return nil
			}
			if first == nil || c.Time.Before(first.Time) {
				first = &c
			}
			return nil
		})
	}
	return first, err
}

// runTask runs a task once, and returns the command that takes its result or its failure; nil for none.
func (s *suite) runTask(c *host.DeferredCall, p ring.Partition) []byte {
	tasker, _ := s.service.New(p).(vnodes.Tasker) // else it could not have started the task
	run := vnodes.Run{Bucket: c.Bucket, Key: string(c.Key), ID: c.ID, Attempt: 1}
	if h, _ := header.Parse(c.Body, header.Task); h.Envelope.Canceled {
		return tasker.TaskFailed(run, c.Body, taskcall.ErrCanceled)
	}
	then, err := tasker.RunTask(context.Background(), run, c.Body)
	if err != nil {
		return tasker.TaskFailed(run, c.Body, err)
	}
	return then
}
