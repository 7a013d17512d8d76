package data

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// lingering counts its commands under their key. As a leader it takes a while to resign.
type lingering struct{ resigning *atomic.Int64 }

func (lingering) Command(tx *ringcore.Tx, _ []byte) ([]byte, error) {
	before, _ := tx.Get(tx.Key())
	count := string(before) + "I"
	tx.Put(tx.Key(), []byte(count))
	return []byte(count), nil
}

func (lingering) Query(*ringcore.Tx, []byte) ([]byte, error) { return nil, nil }

func (v lingering) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	select {
	case <-lead.Resigning():
	case <-ctx.Done():
	}
	select {
	case <-time.After(time.Duration(v.resigning.Load())):
	case <-ctx.Done():
	}
	return nil
}

// neighbourOf returns another key of the same partition.
func neighbourOf(n *node.Node, key []byte) []byte {
	for i := 0; ; i++ {
		other := fmt.Append(nil, "other", i)
		if n.Locate("", other) == n.Locate("", key) {
			return other
		}
	}
}

// A leader has crashed, and leads again. Only the other replicas can tell whether a command of that moment has run. The
// partition's other commands do not wait for that.
func TestRestartedLeaderLeavesARetryToTheOthers(t *testing.T) {
	for name, x := range map[string]struct {
		age, resigning time.Duration
		firstTryRuns   bool
	}{
		"a late retry of a lost command":   {age: 3900 * time.Millisecond},
		"a late retry of one that has run": {age: 3900 * time.Millisecond, firstTryRuns: true},
		"a slow hand-over":                 {resigning: 900 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			resigning := new(atomic.Int64)
			service := ringcore.Service{Name: "tally", New: func(ringcore.Partition) ringcore.Vnode { return lingering{resigning} }}
			testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{service}}, func(t *testing.T, c *testcluster.Cluster) {
				time.Sleep(10 * time.Second) // virtual time, after which no node counts as just started
				leader := c.SettledLeaderOf(service.Name, "", "a")
				call := wire.Call{Key: []byte("a"), ID: 7}
				other := wire.Call{Key: neighbourOf(leader, call.Key)}
				run := func(call wire.Call) {
					_, err := leader.Command(t.Context(), service.Name, call)
					c.Must(err)
				}
				sent := time.Now()
				if x.firstTryRuns {
					run(call)
				}
				time.Sleep(300 * time.Millisecond)
				run(other) // now the stored log has dropped the first try
				c.Crash(leader)
				leader = c.Restart(leader)
				c.SettledLeaderOf(service.Name, "", "a")
				time.Sleep(time.Until(sent.Add(x.age)))
				resigning.Store(int64(x.resigning))

				var retry sync.WaitGroup
				retry.Go(func() {
					call.Age = time.Since(sent)
					count, err := leader.Command(t.Context(), service.Name, call)
					if err != nil || string(count) != "I" {
						t.Errorf("after %v, the retry has counted %q, want one: %v", call.Age, count, err)
					}
				})
				time.Sleep(10 * time.Millisecond)
				began := time.Now()
				run(other)
				if took := time.Since(began); took > 200*time.Millisecond {
					t.Errorf("another command has waited for %v", took)
				}
				retry.Wait()
			})
		})
	}
}
