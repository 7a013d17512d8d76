package overload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// rereader is a vnode whose query reads its key, waits for as long as its body says, and must then read the same.
type rereader struct{ ranges bool }

func (rereader) Command(tx *ringcore.Tx, value []byte) ([]byte, error) {
	tx.Put(tx.Key(), value)
	return nil, nil
}

func (r rereader) Query(tx *ringcore.Tx, body []byte) ([]byte, error) {
	wait, _ := time.ParseDuration(string(body))
	began := tx.Now()
	first, _ := tx.Get(tx.Key())
	time.Sleep(wait)
	if again, found := tx.Get(tx.Key()); !found || !bytes.Equal(first, again) {
		return nil, fmt.Errorf("the key held %q, and then %q", first, again)
	}
	if r.ranges {
		for range tx.Map("m").Descend(nil, nil) {
			break
		}
	}
	tx.Passed(began.Add(-time.Millisecond)) // so a leader may reply only when its log has reached that time
	return first, nil
}

type leaderlessRereader struct{ rereader }

func (leaderlessRereader) Blind([]byte) bool { return true }

func (leaderlessRereader) Resolve(_ []byte, replies [][]byte) ([]byte, error) { return replies[0], nil }

// closingRereader fails a query that outlasts the context of Opened.
type closingRereader struct {
	rereader
	closed atomic.Bool
}

func (c *closingRereader) Opened(ctx context.Context) error {
	context.AfterFunc(ctx, func() { c.closed.Store(true) })
	return nil
}

func (c *closingRereader) Query(tx *ringcore.Tx, body []byte) ([]byte, error) {
	reply, err := c.rereader.Query(tx, body)
	if c.closed.Load() {
		return nil, errors.New("the vnode's context has ended during the query")
	}
	return reply, err
}

// resizeBeside resizes the ring one second into a stream of queries, one every 100 ms, and returns how long that took.
// With writes, commands change the queries' keys all the time. No call may fail.
func resizeBeside(t *testing.T, svc ringcore.Service, writes bool, takes func(query int) time.Duration) (took time.Duration) {
	cfg := node.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{svc}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		const keys = 7
		d := newDesks(t, c)
		doors := []typed.Caller{c.Node(0), c.Node(1), c.Node(2), typed.Client(c.Client(client.Config{}))}
		call := func(i int, body any) ringcore.Call {
			return ringcore.Call{Key: []byte(testcluster.Key(i % keys)), Body: fmt.Append(nil, body)}
		}
		write := func(ctx context.Context, i int) error {
			_, err := c.Node(0).Command(ctx, svc.Name, call(i, i))
			return err
		}
		for i := range keys {
			c.Must(write(t.Context(), i))
		}
		time.Sleep(2 * time.Second) // the leases end
		queries := d.send(50, 100*time.Millisecond, func(ctx context.Context, i int) error {
			_, err := doors[i%len(doors)].Query(ctx, svc.Name, call(i, takes(i)))
			return err
		})
		if writes {
			defer d.send(70, 100*time.Millisecond, write).wantAll(t, "the commands", 1200*time.Millisecond)
		}
		time.Sleep(time.Second)
		began := time.Now()
		c.Resize(16)
		took = time.Since(began)
		d.calls.Wait()
		queries.wantAll(t, "the queries", d.timeout)
	})
	return took
}

// slowerFromTheResizeOn has the queries take 1.5 s, and then 4.2 s of their 5 s, which is too long to run twice.
func slowerFromTheResizeOn(query int) time.Duration {
	if query < 18 {
		return 1500 * time.Millisecond
	}
	return 4200 * time.Millisecond
}

func TestUnusuallySlowQueriesRunOnThroughAResize(t *testing.T) {
	for name, c := range map[string]struct {
		replicas int
		vnode    ringcore.Vnode
		writes   bool
	}{
		"exact":               {3, rereader{ranges: true}, true},
		"exact, at rest":      {3, rereader{}, false},
		"leaderless":          {3, leaderlessRereader{}, true},
		"one replica":         {1, rereader{}, true},
		"one replica, ranges": {1, rereader{ranges: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			took := resizeBeside(t, testcluster.Service("reread", c.replicas, c.vnode), c.writes, slowerFromTheResizeOn)
			if took > 2500*time.Millisecond {
				t.Errorf("the resize has taken %v", took)
			}
		})
	}
}

func TestResizeWaitsForTheQueriesOfAVnodeWithHooks(t *testing.T) {
	svc := ringcore.Service{Name: "reread", N: 3, New: func(ringcore.Partition) ringcore.Vnode { return new(closingRereader) }}
	t.Run("unusually slow", func(t *testing.T) { resizeBeside(t, svc, true, slowerFromTheResizeOn) })
	t.Run("steady", func(t *testing.T) {
		took := resizeBeside(t, svc, true, func(int) time.Duration { return time.Second })
		if took > 2500*time.Millisecond {
			t.Errorf("the resize has taken %v", took)
		}
	})
}

// The nodes learn of the pause one after another, so some reads begin at one replica and are refused by the others.
func TestQuorumReadThatMeetsThePauseStartsOverAtOnce(t *testing.T) {
	var pauseIsNear func()
	hook := func(s *testcluster.Spec) {
		s.Failpoint = func(p wire.Failpoint) error {
			if p == wire.ResizeDrained {
				pauseIsNear()
			}
			return nil
		}
	}
	svc := testcluster.Service("reread", 3, leaderlessRereader{})
	cfg := node.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{svc}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		near := make(chan struct{})
		pauseIsNear = sync.OnceFunc(func() { close(near) })
		d := newDesks(t, c)
		call := ringcore.Call{Key: []byte("k"), Body: []byte("3s"), Quorum: 3}
		_, err := c.Node(0).Command(t.Context(), svc.Name, call)
		c.Must(err)
		c.BeginResize(16)
		<-near
		queries := d.send(100, 100*time.Microsecond, func(ctx context.Context, i int) error {
			_, err := c.Node(i%3).Query(ctx, svc.Name, call)
			return err
		})
		c.AwaitResize(16)
		d.calls.Wait()
		queries.wantAll(t, "the queries", 3500*time.Millisecond)
	}, hook)
}
