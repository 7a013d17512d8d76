package members

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// A counter that never rests is renamed again and again. No increment is lost, or counted twice.
func TestRenameOfABusyKey(t *testing.T) {
	testenv.SlowUnderRace(t)
	story(t, 3, node.Config{Buckets: "exact"}, func(t *testing.T, c *testcluster.Cluster) {
		var acknowledged, tried atomic.Int64
		var writers sync.WaitGroup
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		for _, n := range c.Nodes() {
			r := c.RESP(n)
			writers.Go(func() {
				for ctx.Err() == nil {
					tried.Add(1)
					if reply, err := r.TryDo("INCR", "hits"); err != nil {
						return
					} else if !strings.HasPrefix(reply, "-") {
						acknowledged.Add(1)
					}
				}
			})
		}
		r, keys := c.RESP(c.Node(0)), []any{"hits"}
		for renamed := 0; renamed < 20; {
			c.Must(ctx.Err())
			keys = append(keys, fmt.Sprint("hits-", len(keys)))
			if r.Do("RENAME", "hits", keys[len(keys)-1]) == "OK" {
				renamed++
			}
		}
		stop()
		writers.Wait()
		probe := &host.Probe{Service: wire.ServiceID(codec.Service), Key: []byte(codec.LockTableKey)}
		for _, n := range c.Nodes() {
			await(t, n.Name()+" has no locks", func() bool { return len(probe.Values(n.Parts().Vnodes)) == 0 })
		}
		var sum int64
		for _, k := range keys {
			n, err := strconv.ParseInt(strings.Replace(r.Do("GET", k), "(nil)", "0", 1), 10, 64)
			c.Must(err)
			sum += n
		}
		if sum < acknowledged.Load() || sum > tried.Load() {
			t.Errorf("the keys hold %d; %d of %d increments were acknowledged", sum, acknowledged.Load(), tried.Load())
		}
	})
}
