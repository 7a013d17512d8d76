package client

import (
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// A command that must not run twice goes to another node after a go-away: it has not run.
func TestGoAwayIsNoMaybe(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 1)
		c := f.client()
		put(t, c, "a", "1")
		owner := f.owner("a", 0)
		owner.set(func() { owner.goAway = true })
		if _, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	})
}
