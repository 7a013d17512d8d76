package coverage

import (
	"bytes"
	"fmt"
	"io"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// source yields items in key order, then io.EOF. An item is valid until the next call.
type source interface {
	next() (*wire.Item, error)
	close() // may be called again
}

// sourceError says which source of a merge failed.
type sourceError struct {
	source int
	err    error
}

func (e *sourceError) Error() string { return fmt.Sprintf("source %d: %v", e.source, e.err) }
func (e *sourceError) Unwrap() error { return e.err }

// position is the cursor of a merge: after key, if begun.
type position struct {
	begun bool
	key   []byte
}

// passed reports whether key lies at or before p.
func (p *position) passed(key []byte) bool { return p.begun && bytes.Compare(key, p.key) <= 0 }

func (p *position) advance(key []byte) { p.begun, p.key = true, append(p.key[:0], key...) }

// combiner merges two versions of an item.
type combiner func(a, b *wire.Item) (wire.Item, error)

// merger merges the sources of one partition. There is one per replica read, so a linear search for the smallest key
// beats a heap. A failure of a source is a *sourceError.
type merger struct {
	at      *position // advances after each successful delivery
	sources []source
	heads   []*wire.Item // the next item of each source that has been started; nil at its end
}

// start fetches the first item of each source that was added since the last call.
func (m *merger) start() error {
	for len(m.heads) < len(m.sources) {
		m.heads = append(m.heads, nil)
		if err := m.advance(len(m.heads) - 1); err != nil {
			return err
		}
	}
	return nil
}

// advance moves source i to its first item after m.at.
func (m *merger) advance(i int) error {
	for {
		it, err := m.sources[i].next()
		switch {
		case err == io.EOF:
			m.heads[i] = nil
			return nil
		case err != nil:
			return &sourceError{i, err}
		case !m.at.passed(it.Key):
			m.heads[i] = it
			return nil
		}
	}
}

// run delivers each key after m.at, once and in order. It passes the newest version, or all versions combined, and the
// source of the newest. Tombstones are included, for deliver to drop.
func (m *merger) run(combine combiner, deliver func(source int, it *wire.Item) error) error {
	if err := m.start(); err != nil {
		return err
	}
	heads, at := m.heads, m.at
	var merged wire.Item
	for {
		w := newest(heads)
		if w < 0 {
			return nil
		}
		it := heads[w]
		if combine != nil {
			if err := combined(&merged, heads, w, combine); err != nil {
				return err
			}
			it = &merged
		}
		if err := deliver(w, it); err != nil {
			return err
		}
		at.advance(heads[w].Key)
		for i := range heads {
			if heads[i] == nil || !at.passed(heads[i].Key) {
				continue
			}
			if err := m.advance(i); err != nil {
				return err
			}
		}
	}
}

// combined merges all heads that have the key of head w into it. Most are equal, and need no merge.
func combined(it *wire.Item, heads []*wire.Item, w int, combine combiner) (err error) {
	*it = *heads[w]
	for _, other := range heads {
		if other == nil || !bytes.Equal(other.Key, heads[w].Key) || sameVersion(other, heads[w]) {
			continue
		}
		if *it, err = combine(it, other); err != nil {
			return err
		}
	}
	it.Key = heads[w].Key
	return nil
}

func sameVersion(a, b *wire.Item) bool {
	return a.Stamp == b.Stamp && a.Deleted == b.Deleted && bytes.Equal(a.Value, b.Value)
}

// newest is the source whose head has the smallest key, and of those that share it
// the newest stamp; -1 if all are at their end.
func newest(heads []*wire.Item) int {
	w := -1
	for i, it := range heads {
		if it == nil {
			continue
		}
		if w >= 0 {
			c := bytes.Compare(it.Key, heads[w].Key)
			if c > 0 || c == 0 && it.Stamp.Compare(heads[w].Stamp) <= 0 {
				continue
			}
		}
		w = i
	}
	return w
}
