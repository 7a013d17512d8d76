package ringcoretest_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/kv"
)

func TestLimitLinkAddsToSlowLink(t *testing.T) {
	ringcoretest.Simulate(t, 2, ringcore.Config{Partitions: 8}, func(t *testing.T, c *ringcoretest.Cluster) {
		a, b := c.Nodes()[0], c.Nodes()[1]
		put := func(size int, least, most time.Duration) {
			t.Helper()
			began := time.Now()
			err := a.KV().Put(t.Context(), "b", []byte("k"), make([]byte, size), kv.Options{})
			if took := time.Since(began); err != nil || took < least || took > most {
				t.Errorf("%d bytes took %v, want %v to %v: %v", size, took, least, most, err)
			}
		}
		c.SlowLink(a, b, 20*time.Millisecond)
		c.LimitLink(a, b, 100e3)
		put(1, 20*time.Millisecond, time.Second)
		c.SlowLink(a, b, 10*time.Millisecond)
		put(150e3, 1500*time.Millisecond, 4*time.Second)
		c.Heal()
		put(150e3, 0, time.Second)
	})
}
