package typed

import "github.com/ringcore/ringcore/internal/services/taskcall"

// Limit caps the concurrency and the rate of a [Task] across the whole cluster. For example, with Limit{AtOnce: 10,
// PerSecond: 5}, all nodes together run at most ten tries (attempts) of the task at a time, and start at most five per
// second. First tries and retries both count. So do tries that run as a workflow's step or as an item of a batch.
//
// A try that would exceed the limit waits in a queue. That wait does not count towards the task's Timeout, and uses up
// none of its Retry.Tries. It does count towards Retry.For, the total time allowed for retries: if that time ends while
// a retry is queued, the task fails permanently. A task's first try always runs, however long it has been queued.
//
// The limit stays in force during a deploy, when the task is renamed with [Method.Formerly], when nodes join or leave,
// and when the number of partitions changes. AtOnce also holds during a network failure: a node that has lost contact
// with the cluster for ten seconds cancels its running tries, and only after that do other nodes start tries to replace
// them. Partition 0 counts the tries, so no task with a Limit starts while most replicas of that partition are down.
//
// The actual rate is slightly below PerSecond. As a margin for tries that start late, Ringcore leaves a part of each
// second unused: 20 ms, plus one network round trip between the nodes. Even so, if a node or a network link is slow,
// one try more than PerSecond may start within a single second.
type Limit struct {
	// AtOnce is how many tries may run concurrently, at most 65,536. Zero means no cluster-wide limit on concurrency.
	AtOnce int
	// PerSecond is how many tries may start per second. The starts are evenly spaced. The lowest rate allowed is 1.0/60,
	// one try per minute. Zero means no limit on the rate.
	PerSecond float64
}

// Grouping is the type of Task.LimitPer. It divides tasks with arguments A into groups, and the task's [Limit] applies
// to each group separately. Create a Grouping with [GroupOf]. The zero value puts all tasks into one group.
type Grouping[A any] struct {
	of *func(key string, args A) string // a pointer keeps Task comparable
}

// GroupOf returns a [Grouping] that calls fn to find the group of each task. fn receives the key that started the task
// and the task's arguments. It returns the name of the group, such as a tenant's name. That name is visible to
// operators.
//
// fn must be quick, and depend only on its arguments: it may run several times, on any node. If it panics or takes over two
// seconds, the node warns, and puts the task into the group "".
func GroupOf[A any](fn func(key string, args A) string) Grouping[A] {
	if fn == nil {
		return Grouping[A]{}
	}
	return Grouping[A]{&fn}
}

// decoding returns g as a function of encoded arguments; nil for the zero value.
func (g Grouping[A]) decoding(c Codec) func(key string, body []byte) (string, error) {
	if g.of == nil {
		return nil
	}
	return func(key string, body []byte) (string, error) {
		args, err := arguments[A](c, body)
		if err != nil {
			return "", err
		}
		return (*g.of)(key, args), nil
	}
}

// TaskGroup returns the group of the task that body names.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TaskGroup(key string, body []byte) (string, error) {
	f, args, err := m.find(task, body)
	if err != nil || f.group == nil {
		return "", err
	}
	return f.group(key, args)
}

var _ taskcall.Declarer = Methods{}
