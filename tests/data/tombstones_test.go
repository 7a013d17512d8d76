package data

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Expired values become tombstones though nobody asks for them, also those that a node finds at its start.
func TestExpiredValuesAreSwept(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n1, _, n3 := three(c)
		expiring := kv.Options{Expires: time.Now().Add(time.Second)}
		testcluster.ForEach(t, 500, func(i int) error {
			return n1.KV().Put(t.Context(), "default", fmt.Append(nil, i), []byte("v"), expiring)
		})
		c.Restart(n3)
		time.Sleep(2 * time.Minute) // a sweep each minute takes what has been expired for a minute
		for _, n := range c.Nodes() {
			await(t, n.Name()+" has no values", func() (any, bool) {
				slots := n.Parts().Vnodes.Vnodes()
				return slots, len(slots) >= 8 && !slices.ContainsFunc(slots, func(v host.VnodeInfo) bool { return v.Digest == nil || v.Digest.Live > 0 })
			})
		}
	})
}

// Deleted keys leave tombstones for as long as a replica is down. When it is back and all have compared twice,
// they are gone from every file.
func TestTombstonesLeaveTheFiles(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{CompareEvery: 20 * time.Second}, func(t *testing.T, c *cluster) {
		const keys = 500
		n1, _, n3 := three(c)
		c.Fill(keys, "v")
		c.Stop(n3)
		if res, err := n1.KV().Clear(t.Context(), "default", kv.Options{}); err != nil || res.Deleted != keys {
			t.Fatalf("clear: %+v, %v", res, err)
		}
		time.Sleep(3 * time.Minute)
		for _, n := range c.Nodes() {
			if got := records(codec.Service, n); got != keys {
				t.Errorf("%s has %d records while a replica is down", n.Name(), got)
			}
		}
		c.Restart(n3)
		testcluster.Within(t, 5*time.Minute, "all records are gone", func() error {
			if left := records(codec.Service, c.Nodes()...); left > 0 {
				return fmt.Errorf("%d are left", left)
			}
			return nil
		})
		c.WantGet(testcluster.Key(7), "")
	})
}
