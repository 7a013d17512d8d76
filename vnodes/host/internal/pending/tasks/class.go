package tasks

import (
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

const (
	// partitionPlaces is how many tasks of one class run at once in a partition, if the class has the scope Partition.
	partitionPlaces = contain.TasksAtOnce
	// mostTries bounds all running tries of such a class, including those that have run so long that they no longer
	// count against partitionPlaces.
	mostTries = contain.MostTasks
)

// Class is the tasks that share a concurrency limit: those of one name, and on workers of one queue. A place is one unit of
// that limit. No class uses the places of another.
type Class struct {
	Name   string // empty if the service does not declare the task
	Queue  string // only if Remote
	Scope  Scope
	Remote bool // its tasks wait for a worker
	AtOnce int  // with the scope Node
}

// Scope says where the running tasks of a class are counted.
type Scope uint8

// The scopes.
const (
	Partition Scope = iota
	Node            // the task has AtOnce: see package places
	Cluster         // it has a Limit: see Queue
	Nowhere         // it needs no place: it only fails, or a worker has it already
)

// ClassOf returns the class of a task with that policy.
func ClassOf(c *calls.Call, policy *taskcall.Policy) Class {
	mayHaveRun := policy.AtMostOnce && (c.Claim.Token != 0 || c.WasInterrupted())
	if mayHaveRun || c.Claim.OnWorker() || c.Envelope().Canceled {
		return Class{Scope: Nowhere}
	}
	class := Class{Name: policy.Name, Remote: policy.Remote}
	if policy.Remote {
		class.Queue = header.QueueOf(c.Body)
	}
	switch {
	case policy.Limit.Set():
		class.Scope = Cluster
	case policy.AtOnce > 0:
		class.Scope = Node
		class.AtOnce = policy.AtOnce
	}
	return class
}

// attempt tells first tries from retries. The two alternate, so that a flood of new tasks does not starve retries, nor
// the reverse after an outage.
type attempt uint8

const (
	firstTry attempt = iota
	retry
	attempts
)

func attemptOf(c *calls.Call) attempt {
	if c.HasFailed() {
		return retry
	}
	return firstTry
}

func (a attempt) other() attempt { return retry - a }

// Load is what the tasks of one class take up in a partition.
type Load struct {
	Class   Class
	Long    int  // running tries that have given up their places
	Sorting bool // tasks of the class are on their way into their Queue, and further ones must wait

	running  [attempts]int
	started  int // the tries that this step has started
	outcomes int // the outcomes for which this step has had no room
	bytes    int // of the tasks that this step has found for their Queue
}

// Add counts a running try.
func (l *Load) Add(c *calls.Call) { l.running[attemptOf(c)]++ }

// Room is how many more tasks may start, if the scope is Partition.
func (l *Load) Room() int {
	return min(partitionPlaces+l.Long, mostTries) - l.running[firstTry] - l.running[retry]
}

// Loads is the loads of a partition. It has few classes, so a slice is cheaper than a map.
type Loads []Load

// Of returns the load of a class, which is valid until another class is asked for.
func (ls *Loads) Of(class Class) *Load {
	for i := range *ls {
		if (*ls)[i].Class == class {
			return &(*ls)[i]
		}
	}
	*ls = append(*ls, Load{Class: class})
	return &(*ls)[len(*ls)-1]
}
