package typed

import "github.com/ringcore/ringcore/internal/services/taskcall"

// Limit bounds the tries of a [Task] in the whole cluster, also when it runs as a workflow's step or as an item of a batch.
// Retries count like first tries. The wait for the limit uses none of a task's Timeout or Retry.Tries. It counts towards
// Retry.For, but every task gets its first try.
//
// The limit holds through deploys, renames with [Method.Formerly], changes of members and resizes. Under AtOnce, a node that
// is cut off for ten seconds interrupts its tries, and only then do other nodes start tries in their place.
//
// PerSecond leaves 20 ms and a round trip between the nodes unused in each second, as a margin for tries that start late. When
// a node or a link is slow, a second may have one try more than the rate.
type Limit struct {
	AtOnce    int     // tries that run at the same time, at most 65,536; any number if zero
	PerSecond float64 // tries that start in a second, evenly spaced, at least 1.0/60; any number if zero
}

// Grouping divides the tasks with arguments A into groups, for Task.LimitPer. The zero value puts all into one group.
type Grouping[A any] struct {
	of *func(key string, args A) string // a pointer keeps Task comparable
}

// GroupOf returns the grouping by fn, which gets the key that has started the task, and returns a name such as the tenant's.
// Operators see that name.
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
