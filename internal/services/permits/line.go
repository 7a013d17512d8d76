package permits

import "container/list"

// line is a FIFO queue that holds each value at most once. The zero value is empty, and an empty line keeps no memory.
type line[T comparable] struct {
	order  list.List
	places map[T]*list.Element
}

func (l *line[T]) empty() bool { return len(l.places) == 0 }

func (l *line[T]) has(v T) bool { return l.places[v] != nil }

// join puts v at the end, unless it is in line already.
func (l *line[T]) join(v T) {
	if !l.has(v) {
		put(&l.places, v, l.order.PushBack(v))
	}
}

func (l *line[T]) leave(v T) {
	if !l.has(v) {
		return
	}
	l.order.Remove(l.places[v])
	remove(&l.places, v)
}

// first returns the first value. l is not empty.
func (l *line[T]) first() T { return l.order.Front().Value.(T) }

// next takes the first value out. l is not empty.
func (l *line[T]) next() T {
	v := l.first()
	l.leave(v)
	return v
}

// all returns a copy of the values, in their order.
func (l *line[T]) all() (values []T) {
	for e := l.order.Front(); e != nil; e = e.Next() {
		values = append(values, e.Value.(T))
	}
	return values
}

// put and remove work on a map that is nil while it is empty, because Go's maps do not shrink.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}

func remove[K comparable, V any](m *map[K]V, key K) {
	delete(*m, key)
	if len(*m) == 0 {
		*m = nil
	}
}
