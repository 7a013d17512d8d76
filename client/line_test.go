package client

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Long requests, and queries whose answers have been long lately, go over a connection of
// their own, which nobody makes before.
func TestLongLine(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		cl := c.client()
		p := cl.view.Load().order[0]
		sent := func() uint64 {
			l := p.long.link.Load()
			if l == nil {
				return 0
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.last
		}
		other := "c"
		for i := 0; cl.lengths.of(other) == cl.lengths.of("b"); i++ {
			other = fmt.Sprint("c", i)
		}
		put := func(key string, n int) func() error {
			return func() error { return cl.Put(t.Context(), "b", []byte(key), make([]byte, n), WriteOptions{}) }
		}
		get := func(key string, n int) func() error {
			return func() error {
				o, err := cl.Get(t.Context(), "b", []byte(key), ReadOptions{})
				return errors.Join(err, is(o.Value, n))
			}
		}
		many := func() error {
			got, err := cl.GetMany(t.Context(), "b", [][]byte{[]byte("long")}, ReadOptions{})
			return errors.Join(err, is(got[0].Value, 1<<20))
		}
		for i, x := range []struct {
			do   func() error
			long uint64
		}{
			{put("short", 100), 0},
			{get("short", 100), 0},
			{put("long", 1<<20), 1},
			{get("long", 1<<20), 0}, // nobody knows yet
			{get("long", 1<<20), 1},
			{many, 1},
			{put("short", 100), 0},
			{put("long", longBytes), 1},
			{put("long", 1<<20), 1},
			{func() error { _, err := cl.Get(t.Context(), other, []byte("k"), ReadOptions{}); return notFound(err) }, 0},
		} {
			before, pinged := sent(), c.nodes[0].count(wire.OpPing)
			err := x.do()
			more, pings := sent()-before, uint64(c.nodes[0].count(wire.OpPing)-pinged)
			if err != nil || more < x.long || more > x.long+pings { // a slow machine has a node asked for a sign of life
				t.Errorf("step %d: %d requests on the long line, %d pings, %v", i, more, pings, err)
			}
		}
		for range 100 {
			if err := get("short", 100)(); err != nil {
				t.Fatal(err)
			}
		}
		before := sent()
		if err := get("long", 1<<20)(); err != nil || sent() != before {
			t.Errorf("behind short answers: %d requests on the long line, %v", sent()-before, err)
		}
	})
}

func is(value []byte, n int) error {
	if !bytes.Equal(value, make([]byte, n)) {
		return fmt.Errorf("a value of %d bytes instead of %d", len(value), n)
	}
	return nil
}

func notFound(err error) error {
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return fmt.Errorf("got %w", err)
}
